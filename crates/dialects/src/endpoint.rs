//! One entry of a route table.

/// A path template and the methods that it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The path as OpenAPI writes it, with `{name}` for parameters.
    pub path: &'static str,
    /// The methods, as the value of an `Allow` header.
    pub allow: &'static str,
    /// `path` up to its first parameter, computed at compile time.
    prefix: &'static str,
}

impl Endpoint {
    /// Creates an entry.
    #[must_use]
    pub const fn new(allow: &'static str, path: &'static str) -> Self {
        let mut end = 0;
        while end < path.len() && path.as_bytes()[end] != b'{' {
            end += 1;
        }
        Self { path, allow, prefix: path.split_at(end).0 }
    }

    /// Matches a path up to the first parameter, and returns the rest for the handler to parse.
    #[inline]
    #[must_use]
    pub fn strip<'p>(&self, path: &'p str) -> Option<&'p str> {
        path.strip_prefix(self.prefix).filter(|rest| rest.is_empty() || self.prefix.len() < self.path.len())
    }

    /// Whether the endpoint accepts this method.
    #[must_use]
    pub fn allows(&self, method: &str) -> bool {
        self.allow.split(',').any(|allowed| allowed.trim_start() == method)
    }
}

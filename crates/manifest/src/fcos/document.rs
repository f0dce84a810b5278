//! Parses the stream. An invalid release is skipped with a warning, but a barrier or dead end stays in force.

#![expect(clippy::result_large_err, reason = "returned at most once per release")]

mod number;

use std::collections::BTreeMap;

use tidegate_model::{DottedVersion, Ppm, Ramp, RampStep, Span, Timestamp, VersionScheme, VersionText};

use crate::error::ManifestError;
use crate::stream::{Defaults, Entry, Order, Rollout, Stream};
use crate::tree::{self, Data, Node, Scalar, ScalarType};
use crate::{limits, scalar};

/// Reads a document.
///
/// # Errors
/// All of them.
pub fn read(source_name: &str, text: &str) -> Result<Stream, Vec<ManifestError>> {
    ManifestError::check_size(source_name, text)?;
    let (nodes, errors) = tree::read(source_name, text, &mut tree::Budget::default());
    let mut reader = Reader { source_name, errors, skipped: Vec::new(), warnings: Vec::new() };
    let stream = match nodes.as_slice() {
        [node] => reader.stream(node),
        _ if !reader.errors.is_empty() => None,
        _ => {
            let rule = format!("{} documents found, expected one", nodes.len());
            reader.errors.push(ManifestError::of_source(source_name, rule));
            None
        }
    };
    match stream {
        // All releases are invalid: this is probably another format.
        Some(stream) if stream.entries.is_empty() && !reader.skipped.is_empty() => Err(reader.skipped),
        Some(stream) if reader.errors.is_empty() => Ok(Stream { warnings: reader.warnings, ..stream }),
        _ => Err(reader.errors),
    }
}

struct Reader<'a> {
    source_name: &'a str,
    // Fatal errors.
    errors: Vec<ManifestError>,
    // Errors that skipped a release.
    skipped: Vec<ManifestError>,
    warnings: Vec<String>,
}

/// The maximum timestamp in a stream: the end of the year 9999.
const INSTANT_SECS_MAX: u64 = 253_402_300_799;

impl Reader<'_> {
    fn refuse(&mut self, error: ManifestError) {
        if self.errors.len() < limits::ERRORS_MAX {
            self.errors.push(error);
        }
    }

    fn error(&self, node: &Node, field: &str, rule: impl Into<String>) -> ManifestError {
        ManifestError::at(self.source_name, node.mark, node.refuse(field, rule))
    }

    fn warn(&mut self, error: &ManifestError, consequence: &str) {
        let ManifestError { line, field, value, rule, .. } = error;
        self.warnings.push(format!("line {line}: {field}: {value:?} {rule}: {consequence}"));
    }

    /// Records why a release is skipped, and returns no entry for it.
    fn skip(&mut self, error: ManifestError) -> Option<Entry> {
        self.warn(&error, "the release is left out");
        if self.skipped.len() < limits::ERRORS_MAX {
            self.skipped.push(error);
        }
        None
    }

    fn stream(&mut self, node: &Node) -> Option<Stream> {
        if !matches!(node.data, Data::Map(_)) {
            self.refuse(self.error(node, "", "must be a map"));
        }
        self.known_fields(node, "", &["stream", "metadata", "releases", "note"]);
        let written = node.get("metadata").and_then(|metadata| metadata.get("last-modified"));
        let written_at = written.and_then(|written| {
            let read = scalar::instant(written.quote());
            if read.is_none() {
                let rule = "must be a timestamp such as 2026-01-01T00:00:00Z";
                self.warn(&self.error(written, "metadata.last-modified", rule), "older ramps count as unfinished");
            }
            read
        });
        let Some(Node { data: Data::List(items), .. }) = node.get("releases") else {
            self.refuse(self.error(node, "releases", "must be a list"));
            return None;
        };
        if items.len() > limits::STREAM_RELEASES_MAX {
            let rule = format!("must be at most {}", limits::STREAM_RELEASES_MAX);
            self.refuse(self.error(node, "releases", rule));
            return None;
        }
        let mut entries: BTreeMap<DottedVersion, Entry> = BTreeMap::new();
        for (i, item) in items.iter().enumerate() {
            let path = format!("releases[{i}]");
            let Some(entry) = self.entry(item, &path) else { continue };
            match entries.remove(&entry.version) {
                None => drop(entries.insert(entry.version, entry)),
                Some(earlier) => {
                    let error = self.error(item.get("version").unwrap_or(item), &format!("{path}.version"), "occurs twice");
                    self.warn(&error, "the stricter entry applies");
                    entries.insert(earlier.version, stricter(earlier, entry));
                }
            }
        }
        let defaults = Defaults {
            scheme: VersionScheme::Dotted,
            client_phased: false,
            follows: None,
            auto_complete: false,
            interactive_bypasses_phase: false,
        };
        let entries = entries.into_values().collect();
        Some(Stream {
            written_at,
            entries,
            payloads: BTreeMap::new(),
            warnings: Vec::new(),
            order: Order::Dotted,
            has_barriers: true,
            defaults,
        })
    }

    fn entry(&mut self, node: &Node, path: &str) -> Option<Entry> {
        self.known_fields(node, path, &["version", "metadata"]);
        let empty = Node::unmarked(Data::Map(Vec::new()));
        let metadata = node.given("metadata").unwrap_or(&empty);
        let at = format!("{path}.metadata");
        let is_guard = ["barrier", "deadend"].iter().any(|name| metadata.given(name).is_some());
        let (version, text) = match self.version(node, &format!("{path}.version")) {
            Ok(read) => read,
            // Skipping it would let devices bypass the barrier or dead end.
            Err(error) if is_guard => {
                self.refuse(error);
                return None;
            }
            Err(error) => return self.skip(error),
        };
        if !matches!(metadata.data, Data::Map(_)) {
            return self.skip(self.error(metadata, &at, "must be a map"));
        }
        self.known_fields(metadata, &at, &["barrier", "deadend", "rollout"]);
        let barrier = metadata.given("barrier").map(|node| self.reason(node, &format!("{at}.barrier")));
        let dead_end = metadata.given("deadend").map(|node| self.reason(node, &format!("{at}.deadend")));
        if barrier.is_some() && dead_end.is_some() {
            let rule = "must not be both barrier and deadend: no device could update past it";
            self.refuse(self.error(metadata, &at, rule));
        }
        let rollout = match metadata.given("rollout") {
            None => None,
            Some(rollout) => match self.rollout(rollout, &format!("{at}.rollout")) {
                Ok(rollout) => Some(rollout),
                Err(error) if barrier.is_some() => {
                    self.warn(&error, "nobody passes the barrier");
                    Some(closed())
                }
                Err(error) if dead_end.is_some() => {
                    self.warn(&error, "it is not offered anyway");
                    None
                }
                Err(error) => return self.skip(error),
            },
        };
        if dead_end.is_some() && rollout.is_some() {
            self.warnings.push(format!("{text}: has a rollout but is a dead end: it is not offered"));
        }
        Some(Entry { text, version, barrier, dead_end, rollout, details: None })
    }

    /// The reason of a barrier or dead end; empty if missing or invalid.
    fn reason(&mut self, node: &Node, path: &str) -> String {
        self.known_fields(node, path, &["reason"]);
        let reason = match &node.data {
            Data::Map(_) => node.given("reason"),
            Data::Scalar(_) | Data::List(_) => Some(node),
        };
        let Some(reason) = reason else { return String::new() };
        if !is_text(reason) || reason.quote().len() > tidegate_model::limits::TEXT_BYTES_MAX / 2 {
            let error = self.error(reason, &format!("{path}.reason"), "must be text of at most 2048 bytes");
            self.warn(&error, "the reason is dropped");
            return String::new();
        }
        reason.quote().to_owned()
    }

    fn rollout(&mut self, node: &Node, path: &str) -> Result<Rollout, ManifestError> {
        if !matches!(node.data, Data::Map(_)) {
            return Err(self.error(node, path, "must be a map"));
        }
        self.known_fields(node, path, &["start_epoch", "start_percentage", "duration_minutes"]);
        let number = |name: &str, max: u64| -> Result<Option<u64>, ManifestError> {
            let Some(written) = node.given(name) else { return Ok(None) };
            let read = Some(written).filter(|node| is_number(node)).and_then(|node| number::integer(node.quote()));
            let rule = || format!("must be a whole number of at most {max}");
            read.filter(|read| *read <= max).map(Some).ok_or_else(|| self.error(written, &format!("{path}.{name}"), rule()))
        };
        // A negative start time is clamped to the Unix epoch.
        let is_before_epoch = node.get("start_epoch").is_some_and(|epoch| is_number(epoch) && number::is_negative(epoch.quote()));
        let epoch = if is_before_epoch { Some(0) } else { number("start_epoch", INSTANT_SECS_MAX)? };
        // The upstream service treats 0 minutes as 1.
        let minutes = number("duration_minutes", tidegate_model::limits::SPAN_MS_MAX / 60_000)?.map(|minutes| minutes.max(1));
        let from = match node.given("start_percentage") {
            Some(written) => self.share(written, &format!("{path}.start_percentage"))?,
            None => Ppm::NOBODY,
        };
        let origin = Timestamp::from_secs(i64::try_from(epoch.unwrap_or(0)).unwrap_or(i64::MAX));
        // The start defaults to the Unix epoch, so any duration has elapsed.
        if epoch.is_none() && (from == Ppm::EVERYBODY || minutes.is_some()) {
            return Ok(Rollout::Full);
        }
        let ramp = match minutes {
            Some(minutes) if from != Ppm::EVERYBODY => {
                Ramp::Linear { from, duration: Span::from_secs(minutes.saturating_mul(60)) }
            }
            _ => Ramp::Steps(vec![RampStep { offset: Span::ZERO, share: from }]),
        };
        Ok(Rollout::Throttled { origin, ramp })
    }

    /// A fraction (despite the field's name), rounded down to millionths. As upstream, 100 means all devices. 50 is rejected:
    /// upstream treats it as all, but the author must have meant half.
    fn share(&mut self, node: &Node, path: &str) -> Result<Ppm, ManifestError> {
        let read = Some(node).filter(|node| is_number(node)).and_then(|node| number::share(node.quote()));
        let Some((share, is_rounded)) = read else {
            return Err(self.error(node, path, "must be a share from 0 to 1 (0.5 is half), or 100 for everybody"));
        };
        if is_rounded {
            self.warnings.push(format!("{path}: {} is rounded down to {share} %", node.quote()));
        }
        Ok(share)
    }

    /// Warns of unknown fields.
    fn known_fields(&mut self, node: &Node, path: &str, known: &[&str]) {
        for field in node.fields().iter().filter(|field| !known.contains(&field.name.as_str())).take(limits::ERRORS_MAX) {
            let whole = if path.is_empty() { field.name.clone() } else { format!("{path}.{}", field.name) };
            self.warnings.push(format!("line {}: {whole} is unknown and ignored", field.mark.line));
        }
    }

    fn version(&self, node: &Node, field: &str) -> Result<(DottedVersion, VersionText), ManifestError> {
        let written = node.get("version").unwrap_or(node);
        if !is_text(written) {
            return Err(self.error(written, field, "must be text"));
        }
        let read = DottedVersion::parse(written.quote()).and_then(|version| Ok((version, VersionText::new(written.quote())?)));
        read.map_err(|invalid| self.error(written, field, invalid.rule))
    }
}

/// A rollout that never admits a device.
fn closed() -> Rollout {
    Rollout::Throttled {
        origin: Timestamp::from_secs(0),
        ramp: Ramp::Steps(vec![RampStep { offset: Span::ZERO, share: Ppm::NOBODY }]),
    }
}

/// Merges duplicate entries, keeping the restrictions of both.
fn stricter(one: Entry, other: Entry) -> Entry {
    let dead_end = one.dead_end.or(other.dead_end);
    let barrier = one.barrier.or(other.barrier).filter(|_| dead_end.is_none());
    let rollout = match (one.rollout, other.rollout) {
        (one, other) if one == other => one,
        _ if barrier.is_some() => Some(closed()),
        _ => None,
    };
    Entry { dead_end, barrier, rollout, ..one }
}

fn is_text(node: &Node) -> bool {
    node.scalar().map(Scalar::scalar_type) == Some(ScalarType::Text)
}

fn is_number(node: &Node) -> bool {
    node.scalar().map(Scalar::scalar_type) == Some(ScalarType::Number)
}

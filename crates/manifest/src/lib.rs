//! Parses and prints manifests (YAML or JSON), and imports foreign update feeds.
//!
//! [`parse_manifests`] returns the manifests of an apply, or all errors with their locations; [`mod@print`] is the inverse. [`fcos`],
//! [`appcast`] and [`updaters`] are the importers. [`mod@text`] decodes file encodings.
//!
//! It is pure: no I/O, clock or randomness. It must not know wire or disk formats, or validate what needs the entire state
//! (references, revisions, the graph), which `tidegate-machine` does. All bounds are in [`limits`].

pub mod appcast;
pub mod compare;
mod decode;
mod error;
pub mod fcos;
mod input;
mod kinds;
pub mod limits;
mod on_create;
pub mod print;
pub mod read;
mod scalar;
mod served;
pub mod stream;
pub mod text;
pub mod tree;
pub mod updaters;

pub use decode::fields::suggestion;
pub use decode::{decode, parse, parse_manifests};
pub use error::ManifestError;
pub use scalar::{instant, percent, span};
pub use served::Served;

/// An input text, with its name for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// File name, `-` or `body`.
    pub name: String,
    /// Its content.
    pub text: String,
}

/// A value with its source location.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Located<T> {
    /// The value.
    pub value: T,
    /// Name of the source.
    pub source_name: String,
    /// Line, from 1; 0 if it was not parsed from text.
    pub line: usize,
    /// Column in characters, from 1; 0 if it was not parsed from text.
    pub column: usize,
}

//! The parts that pages are made of. Each is a template of its own.

mod diff;
mod form;
mod graph;
mod table;
mod timeline;

use std::fmt;

use askama::Template;
use askama::filters::HtmlSafe;
use tidegate_admin::Scanned;
use tidegate_model::{Span, Timestamp};

pub use self::diff::Diff;
pub use self::form::{Form, choices};
pub use self::graph::{Node, layout};
pub use self::table::{Cell, Table};
pub use self::timeline::{TimelineChart, VERSION_TONES};
use crate::params::link;
use crate::text;
pub use crate::tone::Tone;

/// The output of a template, which others include without escaping. Nothing else can make one.
#[derive(Clone, Default)]
pub struct Html(String);

impl Html {
    pub fn of(template: &impl Template) -> Self {
        Self(template.render().expect("templates only format values"))
    }
}

impl fmt::Display for Html {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl HtmlSafe for Html {}
impl HtmlSafe for Badge {}
impl HtmlSafe for Bar {}
impl HtmlSafe for Button {}
impl HtmlSafe for Diff {}
impl HtmlSafe for Form<'_> {}
impl HtmlSafe for Freshness {}
impl HtmlSafe for Table {}
impl HtmlSafe for TimelineChart {}

#[derive(Clone, Template)]
#[template(source = r#"<span class="badge {{ tone }}">{{ label }}</span>"#, ext = "html")]
pub struct Badge {
    pub tone: Tone,
    pub label: String,
}

impl Badge {
    pub fn new(tone: Tone, label: impl Into<String>) -> Self {
        Self { tone, label: label.into() }
    }
}

/// A stacked bar. The numbers always stand beside it.
#[derive(Template)]
#[template(path = "widgets/bar.html")]
pub struct Bar {
    /// Start and width in percent.
    segments: Vec<(Tone, f64, f64)>,
}

impl Bar {
    /// Even one device in a million stays visible.
    pub fn new(parts: &[(Tone, u64)], whole: u64) -> Self {
        let whole = whole.max(parts.iter().map(|(_, count)| count).sum()) as f64;
        let widths = || {
            parts.iter().filter(|(_, count)| *count > 0).map(|(tone, count)| (*tone, (100.0 * *count as f64 / whole).max(1.0)))
        };
        let (scale, mut end) = ((100.0 / widths().map(|(_, width)| width).sum::<f64>()).min(1.0), 0.0);
        let segment = |(tone, width): (Tone, f64)| {
            end += width * scale;
            (tone, end - width * scale, width * scale)
        };
        Self { segments: widths().map(segment).collect() }
    }
}

/// A link to an action's preview, or the button that pauses at once.
#[derive(Template)]
#[template(path = "widgets/button.html")]
pub struct Button {
    label: &'static str,
    /// What it acts on, for screen readers.
    subject: String,
    target: Target,
    is_primary: bool,
}

enum Target {
    Link(String),
    /// The field and the value that it submits to `/pause`.
    Pause(&'static str, String),
}

impl Button {
    pub fn link(label: &'static str, subject: &str, href: String) -> Self {
        Self { label, subject: subject.to_owned(), target: Target::Link(href), is_primary: false }
    }

    pub fn pause(release: &str) -> Self {
        Self {
            label: "Pause",
            subject: release.to_owned(),
            target: Target::Pause("release", release.to_owned()),
            is_primary: false,
        }
    }

    /// Pauses all boards that have the version of `release`.
    pub fn pause_boards(subject: &str, release: &str) -> Self {
        let target = Target::Pause("boards", release.to_owned());
        Self { label: "Pause all boards", subject: subject.to_owned(), target, is_primary: false }
    }

    /// Pauses all that is rolling out in a product.
    pub fn pause_product(product: &str) -> Self {
        let target = Target::Pause("product", product.to_owned());
        Self { label: "Pause everything", subject: format!("in {product}"), target, is_primary: false }
    }

    pub fn primary(self) -> Self {
        Self { is_primary: true, ..self }
    }

    /// A link to the preview of an action on a release.
    pub fn action(label: &'static str, action: &str, release: &str) -> Self {
        Self::link(label, release, link(&format!("/actions/{action}"), &[("release", release)]))
    }
}

/// Says that a scan is still running, or that its result is not new.
#[derive(Default, Template)]
#[template(path = "widgets/freshness.html")]
pub struct Freshness {
    pub percent: Option<u64>,
    age: Option<String>,
}

impl Freshness {
    pub fn of<T>(scanned: &Scanned<T>, now: Timestamp) -> Self {
        Self::new(scanned.percent, scanned.as_of, now)
    }

    pub fn new(percent: Option<u64>, as_of: Timestamp, now: Timestamp) -> Self {
        Self { percent, age: (now.since(as_of) > Span::from_secs(10)).then(|| text::relative(as_of, now)) }
    }
}

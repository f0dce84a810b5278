//! How far each filter has been exported to one destination, and the stored format of that.

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_client::device::v1::InstallEventKind;

const FORMAT: u64 = 1;
/// Past this encoded size, a destination refuses further filters. NATS limits the headers of a message to 64 KiB.
const ENCODED_BYTES_MAX: usize = 32 * 1024;

/// Each checkpoint states that every event that matches its filter, up to its position, was exported or had expired.
///
/// Invariant: no checkpoint implies another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoints(Vec<(EventFilter, u64)>);

impl Checkpoints {
    /// The position after which an export with this filter resumes. Checkpoints of wider filters count.
    pub fn position(&self, filter: &EventFilter) -> Option<u64> {
        self.0.iter().filter(|(known, _)| includes(known, filter)).map(|(_, position)| *position).max()
    }

    /// Whether the event was exported, with any filter.
    pub fn covers(&self, recorded: &RecordedEvent) -> bool {
        self.0.iter().any(|(filter, position)| recorded.position <= *position && matches(filter, recorded))
    }

    /// Adds a checkpoint, unless another implies it.
    pub fn advance(&mut self, filter: &EventFilter, position: u64) {
        if self.position(filter) < Some(position) {
            self.0.retain(|(known, reached)| *reached > position || !includes(filter, known));
            self.0.push((filter.clone(), position));
        }
    }

    /// Adds all checkpoints of `other`.
    pub fn merge(&mut self, other: &Self) {
        other.0.iter().for_each(|(filter, position)| self.advance(filter, *position));
    }

    /// The highest position of any filter.
    pub fn newest(&self) -> Option<u64> {
        self.0.iter().map(|(_, position)| *position).max()
    }

    /// Fails if there is no room for a checkpoint of this filter.
    pub fn ensure_room(&self, filter: &EventFilter) -> anyhow::Result<()> {
        let mut grown = self.clone();
        grown.advance(filter, u64::MAX);
        ensure!(
            grown.0.len() <= self.0.len() || grown.to_json().to_string().len() <= ENCODED_BYTES_MAX,
            "the checkpoints of this filter and {} others exceed {} KiB; use a wider filter or another destination",
            self.0.len(),
            ENCODED_BYTES_MAX / 1024
        );
        Ok(())
    }

    /// The stored form: an object, to which a sink may add fields.
    pub fn to_json(&self) -> Value {
        let checkpoint = |(filter, position): &(EventFilter, u64)| {
            let kind = (filter.kind != 0).then(|| filter.kind().name());
            let fields =
                [("product", &filter.product), ("device", &filter.device), ("release", &filter.release), ("kind", &kind)];
            let mut object = json!({"position": position});
            for (name, value) in fields.into_iter().filter(|(_, value)| value.is_some()) {
                object[name] = json!(value);
            }
            object
        };
        json!({"format": FORMAT, "checkpoints": self.0.iter().map(checkpoint).collect::<Value>()})
    }

    /// Reads the stored form.
    pub fn from_json(value: &Value) -> anyhow::Result<Self> {
        let format = &value["format"];
        ensure!(*format == FORMAT, "the export checkpoints have format {format}, but this version of tidegate reads {FORMAT}");
        let checkpoint = |value: &Value| {
            let text = |name: &str| value[name].as_str().map(str::to_owned);
            let kind = value["kind"].as_str().map_or(Some(InstallEventKind::Unspecified), InstallEventKind::from_name)?.into();
            let filter = EventFilter { product: text("product"), device: text("device"), release: text("release"), kind };
            Some((filter, value["position"].as_u64()?))
        };
        let checkpoints = value["checkpoints"].as_array().and_then(|all| all.iter().map(checkpoint).collect());
        checkpoints.map(Self).context("the export checkpoints are corrupt, or from a newer version of tidegate")
    }
}

/// Whether the cluster returns this event for the filter.
pub fn matches(filter: &EventFilter, recorded: &RecordedEvent) -> bool {
    recorded.event.as_ref().is_some_and(|event| {
        admits(filter, [Some(event.product.as_str()), Some(event.device.as_str()), event.release.as_deref()], event.kind)
    })
}

/// Whether `wide` matches every event that `narrow` matches.
fn includes(wide: &EventFilter, narrow: &EventFilter) -> bool {
    admits(wide, texts(narrow), narrow.kind)
}

fn admits(filter: &EventFilter, values: [Option<&str>; 3], kind: i32) -> bool {
    texts(filter).into_iter().zip(values).all(|(wanted, value)| wanted.is_none() || wanted == value)
        && (filter.kind == 0 || filter.kind == kind)
}

fn texts(filter: &EventFilter) -> [Option<&str>; 3] {
    let EventFilter { product, device, release, kind: _ } = filter;
    [product.as_deref(), device.as_deref(), release.as_deref()]
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::export::tests::{ALL, failures, product};

    #[test]
    fn a_filter_resumes_after_its_own_checkpoint_or_that_of_a_wider_one() {
        let mut checkpoints = Checkpoints::default();
        checkpoints.advance(&product("a"), 9);
        assert_eq!([product("a"), product("b"), failures(), ALL].map(|f| checkpoints.position(&f)), [Some(9), None, None, None]);
        checkpoints.advance(&ALL, 5);
        checkpoints.advance(&product("a"), 7);
        assert_eq!([product("a"), product("b"), ALL].map(|f| checkpoints.position(&f)), [Some(9), Some(5), Some(5)]);
        checkpoints.advance(&ALL, 9);
        assert_eq!(checkpoints.0, [(ALL, 9)]);
    }

    #[test]
    fn the_frozen_sample_is_read_and_a_newer_format_is_refused() {
        let sample: Value = serde_json::from_str(include_str!("../../../../tests/compat/export/checkpoints-v1.json")).unwrap();
        let checkpoints = Checkpoints::from_json(&sample).unwrap();
        let narrow = EventFilter { device: Some("d1".to_owned()), release: Some("r1".to_owned()), ..failures() };
        assert_eq!(checkpoints.0, [(ALL, 4), (product("a"), 9), (narrow, (1 << 40) + 1)]);
        assert_eq!(checkpoints.to_json(), sample);
        assert!(Checkpoints::from_json(&json!({"format": 2})).unwrap_err().to_string().contains("have format 2"));
    }

    #[test]
    fn a_full_destination_refuses_only_additional_filters() {
        let full = Checkpoints((0..1_000).map(|number| (product(&format!("product-{number}")), 1)).collect());
        assert!(full.ensure_room(&product("another")).unwrap_err().to_string().contains("1000 others exceed 32 KiB"));
        assert!(full.ensure_room(&product("product-7")).is_ok() && full.ensure_room(&ALL).is_ok());
    }
}

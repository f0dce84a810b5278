//! The Parquet file format of an export: one row per event, and the destination's checkpoints in the footer.

use std::fs::File;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use parquet::basic::Compression;
use parquet::column::reader::ColumnReader;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use tidegate_client::admin::v1::RecordedEvent;

use super::checkpoints::Checkpoints;

/// The key of the checkpoints in the footer's metadata.
const CHECKPOINTS_KEY: &str = "tidegate.export";
const POSITION_COLUMN: &str = "position";

/// What a file says about the destination.
#[derive(Debug, PartialEq, Eq)]
pub enum Summary {
    Checkpoints(Checkpoints),
    /// The positions in a file without checkpoints.
    Legacy(Vec<u64>),
}

/// The values of one column.
enum Column {
    Number(Vec<Option<i64>>),
    /// Milliseconds since 1970, UTC.
    Instant(Vec<Option<i64>>),
    Text(Vec<Option<String>>),
}

impl Column {
    /// The definition level of each row: 0 for null.
    fn levels(&self) -> Vec<i16> {
        match self {
            Self::Number(values) | Self::Instant(values) => values.iter().map(|value| value.is_some().into()).collect(),
            Self::Text(values) => values.iter().map(|value| value.is_some().into()).collect(),
        }
    }

    fn kind(&self) -> (&'static str, &'static str) {
        match self {
            Self::Number(_) => ("INT64", ""),
            Self::Instant(_) => ("INT64", " (TIMESTAMP(MILLIS,true))"),
            Self::Text(_) => ("BYTE_ARRAY", " (UTF8)"),
        }
    }
}

/// Name, whether REQUIRED, and values of each column. The day is not a column: readers take it from the directory name.
fn columns(events: &[&RecordedEvent]) -> [(&'static str, bool, Column); 14] {
    let of = |recorded: &RecordedEvent| recorded.event.clone().unwrap_or_default();
    let text = |get: fn(tidegate_client::device::v1::InstallEvent) -> Option<String>| {
        Column::Text(events.iter().map(|recorded| get(of(recorded)).filter(|text| !text.is_empty())).collect())
    };
    let always = |get: fn(tidegate_client::device::v1::InstallEvent) -> String| {
        Column::Text(events.iter().map(|recorded| Some(get(of(recorded)))).collect())
    };
    let position = |recorded: &RecordedEvent| i64::try_from(recorded.position).ok();
    [
        (POSITION_COLUMN, true, Column::Number(events.iter().map(|recorded| position(recorded).or(Some(i64::MAX))).collect())),
        ("taken_in_at", true, Column::Instant(events.iter().map(|recorded| Some(recorded.taken_in_at_ms)).collect())),
        ("event_id", true, always(|event| event.event_id)),
        ("product", true, always(|event| event.product)),
        ("device", true, always(|event| event.device)),
        ("kind", true, always(|event| event.kind().name())),
        ("release", false, text(|event| event.release)),
        ("bundle", false, text(|event| event.bundle)),
        ("version", false, text(|event| event.version)),
        ("code", false, text(|event| Some(event.code))),
        ("message", false, text(|event| Some(event.message))),
        ("at", false, Column::Instant(events.iter().map(|recorded| of(recorded).at_ms).collect())),
        ("run_minutes", true, Column::Number(events.iter().map(|recorded| Some(of(recorded).run_minutes.into())).collect())),
        ("phase", false, text(|event| event.phase().name())),
    ]
}

/// The bytes of a file.
pub fn encode(events: &[&RecordedEvent], checkpoints: &Checkpoints) -> anyhow::Result<Vec<u8>> {
    let columns = &columns(events);
    let fields = columns.iter().map(|(name, is_required, column)| {
        debug_assert!(!is_required || !column.levels().contains(&0), "{name}");
        let (kind, logical_type) = column.kind();
        format!("{} {kind} {name}{logical_type};", if *is_required { "REQUIRED" } else { "OPTIONAL" })
    });
    let schema = format!("message event {{ {} }}", fields.collect::<Vec<_>>().join(" "));
    let metadata = vec![KeyValue::new(CHECKPOINTS_KEY.to_owned(), checkpoints.to_json().to_string())];
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).set_key_value_metadata(Some(metadata));
    let mut writer = SerializedFileWriter::new(Vec::new(), Arc::new(parse_message_type(&schema)?), Arc::new(properties.build()))?;
    let mut rows = writer.next_row_group()?;
    for (_, is_required, column) in columns {
        let Some(mut written) = rows.next_column()? else { break };
        let levels = (!is_required).then(|| column.levels());
        match column {
            Column::Number(values) | Column::Instant(values) => {
                let values: Vec<i64> = values.iter().flatten().copied().collect();
                written.typed::<Int64Type>().write_batch(&values, levels.as_deref(), None)?;
            }
            Column::Text(values) => {
                let values: Vec<ByteArray> = values.iter().flatten().map(|text| ByteArray::from(text.as_str())).collect();
                written.typed::<ByteArrayType>().write_batch(&values, levels.as_deref(), None)?;
            }
        }
        written.close()?;
    }
    rows.close()?;
    Ok(writer.into_inner()?)
}

/// Reads the checkpoints of a file, or its positions if it has none.
pub fn summarize(file: File) -> anyhow::Result<Summary> {
    let reader = SerializedFileReader::new(file)?;
    let footer = reader.metadata().file_metadata();
    if let Some(entry) = footer.key_value_metadata().into_iter().flatten().find(|entry| entry.key == CHECKPOINTS_KEY) {
        let value = serde_json::from_str(entry.value.as_deref().unwrap_or_default())?;
        return Checkpoints::from_json(&value).map(Summary::Checkpoints);
    }
    let column = footer.schema_descr().columns().iter().position(|column| column.name() == POSITION_COLUMN);
    let column = column.context("the file has no column `position`")?;
    let mut positions = Vec::new();
    for index in 0..reader.num_row_groups() {
        let ColumnReader::Int64ColumnReader(mut values) = reader.get_row_group(index)?.get_column_reader(column)? else {
            bail!("the column `position` is not INT64");
        };
        let rows = usize::try_from(reader.metadata().row_group(index).num_rows())?;
        values.read_records(rows, Some(&mut Vec::new()), Some(&mut Vec::new()), &mut positions)?;
    }
    Ok(Summary::Legacy(positions.into_iter().map(u64::try_from).collect::<Result<_, _>>()?))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io::Write as _;

    use parquet::record::RowAccessor as _;
    use tidegate_client::admin::v1::EventFilter;
    use tidegate_client::device::v1::{InstallEvent, InstallEventKind};

    use super::*;

    fn recorded(position: u64, release: Option<&str>) -> RecordedEvent {
        let event = InstallEvent {
            event_id: format!("e{position}"),
            product: "os".to_owned(),
            device: "Käpt'n".to_owned(),
            release: release.map(str::to_owned),
            kind: InstallEventKind::Failed.into(),
            ..InstallEvent::default()
        };
        RecordedEvent { position, taken_in_at_ms: 1_766_534_400_000, event: Some(event) }
    }

    #[test]
    fn events_and_checkpoints_round_trip() {
        let mut checkpoints = Checkpoints::default();
        checkpoints.advance(&EventFilter::default(), 9);
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&encode(&[&recorded(4, Some("r1")), &recorded(7, None)], &checkpoints).unwrap()).unwrap();
        assert_eq!(summarize(file.try_clone().unwrap()).unwrap(), Summary::Checkpoints(checkpoints));
        let reader = SerializedFileReader::new(file).unwrap();
        let rows: Vec<_> = reader.get_row_iter(None).unwrap().map(Result::unwrap).collect();
        assert_eq!(rows.iter().map(|row| row.get_long(0).unwrap()).collect::<Vec<_>>(), [4, 7]);
        assert_eq!((rows[0].get_string(4).unwrap().as_str(), rows[0].get_string(5).unwrap().as_str()), ("Käpt'n", "failed"));
        assert_eq!(rows[0].get_string(6).unwrap(), "r1");
        assert!(rows[1].get_string(6).is_err(), "no release");
    }
}

//! Parquet sink: `day=2026-12-24/events-FIRST-LAST.parquet`. An interrupted export resumes after the last complete file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parquet::basic::Compression;
use parquet::data_type::{ByteArray, ByteArrayType, Int64Type};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use tidegate_client::admin::v1::RecordedEvent;
use tidegate_model::Timestamp;

/// The values of one column.
enum Column {
    Number(Vec<Option<i64>>),
    /// Milliseconds since 1970, UTC.
    Instant(Vec<Option<i64>>),
    Text(Vec<Option<String>>),
}

impl Column {
    fn has_no_nulls(&self) -> bool {
        match self {
            Self::Number(values) | Self::Instant(values) => values.iter().all(Option::is_some),
            Self::Text(values) => values.iter().all(Option::is_some),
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
fn columns(events: &[RecordedEvent]) -> [(&'static str, bool, Column); 13] {
    let of = |recorded: &RecordedEvent| recorded.event.clone().unwrap_or_default();
    let text = |get: fn(tidegate_client::device::v1::InstallEvent) -> Option<String>| {
        Column::Text(events.iter().map(|recorded| get(of(recorded)).filter(|text| !text.is_empty())).collect())
    };
    let always = |get: fn(tidegate_client::device::v1::InstallEvent) -> String| {
        Column::Text(events.iter().map(|recorded| Some(get(of(recorded)))).collect())
    };
    let position = |recorded: &RecordedEvent| i64::try_from(recorded.position).ok();
    [
        ("position", true, Column::Number(events.iter().map(|recorded| position(recorded).or(Some(i64::MAX))).collect())),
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
    ]
}

/// The UTC day on which an event was ingested.
pub fn day(recorded: &RecordedEvent) -> String {
    Timestamp::from_millis(recorded.taken_in_at_ms).to_string().chars().take(10).collect()
}

/// Atomically writes a file of events from one day, covering the positions up to `last`.
pub fn write(directory: &Path, events: &[RecordedEvent], last: u64) -> anyhow::Result<PathBuf> {
    let (Some(first), Some(day)) = (events.first(), events.first().map(day)) else { return Ok(directory.to_owned()) };
    let partition = directory.join(format!("day={day}"));
    fs::create_dir_all(&partition)?;
    let name = format!("events-{:020}-{last:020}.parquet", first.position);
    let unfinished = partition.join(format!(".{name}.unfinished"));
    let columns = &columns(events);
    let fields = columns.iter().map(|(name, is_required, column)| {
        debug_assert!(!is_required || column.has_no_nulls(), "{name}");
        let (kind, logical_type) = column.kind();
        format!("{} {kind} {name}{logical_type};", if *is_required { "REQUIRED" } else { "OPTIONAL" })
    });
    let schema = format!("message event {{ {} }}", fields.collect::<Vec<_>>().join(" "));
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY).build();
    let file = File::create(&unfinished)?;
    let mut writer = SerializedFileWriter::new(file.try_clone()?, Arc::new(parse_message_type(&schema)?), Arc::new(properties))?;
    let mut rows = writer.next_row_group()?;
    for (_, is_required, column) in columns {
        let Some(mut written) = rows.next_column()? else { break };
        let levels = |is_present: Vec<bool>| (!is_required).then(|| is_present.into_iter().map(i16::from).collect::<Vec<i16>>());
        match column {
            Column::Number(values) | Column::Instant(values) => {
                let levels = levels(values.iter().map(Option::is_some).collect());
                let values: Vec<i64> = values.iter().flatten().copied().collect();
                written.typed::<Int64Type>().write_batch(&values, levels.as_deref(), None)?;
            }
            Column::Text(values) => {
                let levels = levels(values.iter().map(Option::is_some).collect());
                let values: Vec<ByteArray> = values.iter().flatten().map(|text| ByteArray::from(text.as_str())).collect();
                written.typed::<ByteArrayType>().write_batch(&values, levels.as_deref(), None)?;
            }
        }
        written.close()?;
    }
    rows.close()?;
    writer.close()?;
    file.sync_all()?;
    let path = partition.join(name);
    fs::rename(&unfinished, &path)?;
    File::open(&partition)?.sync_all()?;
    Ok(path)
}

/// The last position covered by a complete file, if any.
pub fn last_position(directory: &Path) -> io::Result<Option<u64>> {
    let mut last = None;
    let days = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        days => days?,
    };
    for day in days {
        let day = day?.path();
        if !day.is_dir() {
            continue;
        }
        for file in fs::read_dir(day)? {
            let name = file?.file_name().to_string_lossy().into_owned();
            let covers = name.strip_prefix("events-").and_then(|rest| rest.strip_suffix(".parquet"));
            let until = covers.and_then(|covers| covers.split_once('-')).and_then(|(_, until)| until.parse().ok());
            last = last.max(until);
        }
    }
    Ok(last)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use parquet::file::reader::{FileReader as _, SerializedFileReader};
    use parquet::record::RowAccessor as _;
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
    fn files_round_trip_and_record_the_resume_position() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(last_position(&directory.path().join("none")).unwrap(), None);
        let path = write(directory.path(), &[recorded(4, Some("r1")), recorded(7, None)], 9).unwrap();
        assert!(path.parent().unwrap().ends_with("day=2025-12-24"), "{}", path.display());
        assert_eq!(last_position(directory.path()).unwrap(), Some(9));
        let reader = SerializedFileReader::new(File::open(path).unwrap()).unwrap();
        let rows: Vec<_> = reader.get_row_iter(None).unwrap().map(Result::unwrap).collect();
        assert_eq!(rows.iter().map(|row| row.get_long(0).unwrap()).collect::<Vec<_>>(), [4, 7]);
        assert_eq!((rows[0].get_string(4).unwrap().as_str(), rows[0].get_string(5).unwrap().as_str()), ("Käpt'n", "failed"));
        assert_eq!(rows[0].get_string(6).unwrap(), "r1");
        assert!(rows[1].get_string(6).is_err(), "no release");
    }
}

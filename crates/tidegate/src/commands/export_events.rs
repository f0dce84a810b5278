//! `events export`: resumable export to Parquet files or a NATS stream.

use std::path::Path;
use std::time::Duration;

use tidegate_client::admin::v1::{EventFilter, RecordedEvent};
use tidegate_client::{Client, Consistency, Error, Events};
use tokio::time::{Instant, sleep};

use crate::cli::events::ExportEvents;
use crate::exit::{Failure, Outcome};
use crate::export::nats::Sink;
use crate::export::parquet;
use crate::output::note;
use crate::stdio;

/// Write a file once this many events are buffered, or after [`FLUSH_INTERVAL`].
const FILE_EVENTS_MAX: usize = 200_000;
const FLUSH_INTERVAL: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Exports the stored events and, with `--follow`, new ones.
pub async fn export(client: &Client, arguments: &ExportEvents, filter: EventFilter) -> Outcome {
    match (&arguments.parquet, &arguments.nats) {
        (Some(directory), _) => to_files(client, &filter, directory, arguments.follow).await,
        (None, Some(url)) => {
            let sink = Sink::open(url, &arguments.stream, arguments.nats_credentials.as_deref()).await;
            let sink = sink.map_err(|error| Failure::Local(error.context(format!("--nats: {}", host(url)))))?;
            to_stream(client, &filter, &sink, arguments.follow).await
        }
        (None, None) => Err(Failure::usage("specify a destination: --parquet DIR or --nats URL")),
    }
}

/// Strips credentials from a URL.
fn host(url: &str) -> &str {
    url.rsplit_once('@').map_or(url, |(_, host)| host)
}

/// The next page. Skips expired events with a warning.
async fn next(client: &Client, after: Option<u64>, filter: &EventFilter) -> Outcome<Events> {
    match client.events(after, filter, 0, Consistency::Linearizable).await {
        Ok(events) => Ok(events),
        Err(Error::Refused(refusal)) if refusal.code == "COMPACTED" => {
            let from = refusal.floor.unwrap_or_default();
            note(format!("warning: events between {} and {from} are no longer retained", after.unwrap_or_default()));
            Ok(client.events(Some(from), filter, 0, Consistency::Linearizable).await?)
        }
        Err(error) => Err(error.into()),
    }
}

async fn to_files(client: &Client, filter: &EventFilter, directory: &Path, follow: bool) -> Outcome {
    let mut after = parquet::last_position(directory)
        .map_err(|error| Failure::usage(format!("--parquet: {}: {error}", directory.display())))?;
    let (mut buffer, mut open_since, mut total): (Vec<RecordedEvent>, _, _) = (Vec::new(), Instant::now(), 0);
    loop {
        let page = next(client, after, filter).await?;
        let is_idle = after == Some(page.next);
        for event in page.events {
            // A file holds one day.
            if buffer.last().is_some_and(|last| parquet::day(last) != parquet::day(&event)) {
                total += write(directory, &mut buffer, event.position - 1)?;
            }
            buffer.push(event);
        }
        after = Some(page.next);
        let is_done = is_idle && !follow;
        if is_done || buffer.len() >= FILE_EVENTS_MAX || open_since.elapsed() >= FLUSH_INTERVAL {
            total += write(directory, &mut buffer, page.next)?;
            open_since = Instant::now();
        }
        if is_done {
            note(format!("{total} events exported"));
            return Ok(());
        }
        if is_idle {
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                () = stdio::closed() => return Ok(()),
            }
        }
    }
}

fn write(directory: &Path, buffer: &mut Vec<RecordedEvent>, last: u64) -> Outcome<usize> {
    let events = std::mem::take(buffer);
    if !events.is_empty() {
        let written = parquet::write(directory, &events, last);
        let path = written.map_err(|error| Failure::Local(error.context(directory.display().to_string())))?;
        note(format!("{}: {}", path.display(), tidegate_planning::plural(events.len(), "event")));
    }
    Ok(events.len())
}

async fn to_stream(client: &Client, filter: &EventFilter, sink: &Sink, follow: bool) -> Outcome {
    let (mut after, mut total) = (sink.last_position().await?, 0);
    loop {
        let page = next(client, after, filter).await?;
        let is_idle = after == Some(page.next);
        total += page.events.len();
        sink.publish(page.events).await?;
        after = Some(page.next);
        if is_idle && !follow {
            note(format!("{total} events exported"));
            return Ok(());
        }
        if is_idle {
            tokio::select! {
                () = sleep(POLL_INTERVAL) => {}
                () = stdio::closed() => return Ok(()),
            }
        }
    }
}

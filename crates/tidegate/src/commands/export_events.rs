//! `events export`: resumable export to Parquet files or a NATS stream.

use std::time::Duration;

use tidegate_client::Client;
use tidegate_client::admin::v1::EventFilter;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::timeout;

use crate::cli::events::ExportEvents;
use crate::exit::{Failure, Outcome};
use crate::export::directory::Directory;
use crate::export::exporter::Exporter;
use crate::export::nats::Nats;
use crate::export::sink::Sink;
use crate::export::source::Cluster;
use crate::output::note;
use crate::stdio;

/// How long a stopped export waits for the destination. The next run exports what remains.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(10);

/// Exports the stored events and, with `--follow`, new ones.
pub async fn export(client: &Client, arguments: &ExportEvents, filter: EventFilter) -> Outcome {
    let source = Cluster::new(client);
    match (&arguments.parquet, &arguments.nats) {
        (Some(directory), _) => {
            let sink = Directory::open(directory, filter.clone())?;
            run(Exporter::new(source, sink, filter), arguments.follow).await
        }
        (None, Some(url)) => {
            let sink = Nats::new(url, &arguments.stream, arguments.nats_credentials.as_deref(), filter.clone());
            run(Exporter::new(source, sink, filter), arguments.follow).await
        }
        (None, None) => Err(Failure::usage("specify a destination: --parquet DIR or --nats URL")),
    }
}

async fn run(mut exporter: Exporter<Cluster<'_>, impl Sink>, follow: bool) -> Outcome {
    if follow {
        let listen = |kind| signal(kind).map_err(anyhow::Error::new);
        let (mut interrupt, mut terminate) = (listen(SignalKind::interrupt())?, listen(SignalKind::terminate())?);
        tokio::select! {
            failure = exporter.follow() => return Err(failure),
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            () = stdio::closed() => {}
        }
        match timeout(FLUSH_WAIT_MAX, exporter.flush()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => note(format!("warning: {}; the next run exports the remaining events", Failure::from(error))),
            Err(_) => note("warning: the destination does not respond; the next run exports the remaining events"),
        }
    } else {
        exporter.run_once().await?;
    }
    note(format!("{} events exported", exporter.written()));
    Ok(())
}

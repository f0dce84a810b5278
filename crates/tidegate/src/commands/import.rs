//! `import`: migrates the release data of other systems. `streams` makes a cohort match a feed; `updaters` creates drafts.

mod channels;
mod comparison;
mod devices;
mod drafts;
mod entries;
mod product;
mod streams;
mod updaters;

use tidegate_client::Client;
use tidegate_manifest::updaters::Updater;
use tidegate_model::VersionText;

use self::streams::Format;
use self::updaters::Options;
use crate::cli::Output;
use crate::cli::import::Import;
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{files, flags};

/// Runs an import.
pub async fn import(client: &Client, output: Output, command: &Import) -> Outcome {
    let result = run(client, output, command).await;
    if matches!(result, Err(Failure::AwaitsReview(..))) {
        note("an import can take several changes: after each approval, repeat this command until it succeeds");
    }
    result
}

async fn run(client: &Client, output: Output, command: &Import) -> Outcome {
    let (files, options) = match command {
        Import::Fcos { stream, releases } => {
            let index = releases.as_deref().map(files::read).transpose()?;
            return streams::import(client, output, stream, Format::Fcos { index }).await;
        }
        Import::Appcast { stream, channels, beta, feed_url, insert_unphased } => {
            let format = Format::Appcast {
                channels: channels::of_appcast(channels, beta)?,
                feed_url: feed_url.clone(),
                insert_unphased: *insert_unphased,
            };
            return streams::import(client, output, stream, format).await;
        }
        Import::Electron(files) => (files, Options::new(Updater::Electron)),
        Import::Tauri(files) => (files, Options::new(Updater::Tauri)),
        Import::Hawkbit { files, installed_version } => {
            let installed_version = flags::optional("--installed-version", installed_version.as_deref(), VersionText::new)?;
            (files, Options { installed_version, ..Options::new(Updater::Hawkbit) })
        }
        Import::Nebraska { files, channel } => {
            let cohorts = channels::of_nebraska(channel, files.cohort.as_deref())?;
            note("Nebraska groups are not imported: machines whose group has no cohort get the default cohort's releases");
            let updater = Updater::Nebraska { channels: cohorts.iter().map(|(channel, _)| channel.clone()).collect() };
            (files, Options { cohorts, ..Options::new(updater) })
        }
    };
    updaters::import(client, output, files, &options).await
}

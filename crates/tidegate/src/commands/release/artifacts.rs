//! Turns the file flags into the artifacts of a bundle.

use std::collections::BTreeSet;

use tidegate_check::path_segment;
use tidegate_model::limits::ARTIFACTS_MAX;
use tidegate_model::{Artifact, Protocol, Updater, board};
use tidegate_planning::images;

use super::inputs::{Input, invalid};
use crate::exit::{Failure, Outcome};
use crate::local_file::LocalFile;
use crate::output::note;

/// The artifacts of a release, and the files to upload if the cluster will host them.
pub struct Contents {
    pub artifacts: Vec<Artifact>,
    pub uploads: Vec<LocalFile>,
}

/// Hashes the files, with the digests that `protocols` need.
pub fn read(inputs: &[Input], (url, version): (Option<&str>, &str), protocols: &BTreeSet<Protocol>) -> Outcome<Contents> {
    let is_web = |url: &str| {
        let schemes = ["http://", "https://"];
        schemes.iter().any(|scheme| url.get(..scheme.len()).is_some_and(|start| start.eq_ignore_ascii_case(scheme)))
    };
    if let Some(url) = url.filter(|url| !is_web(url)) {
        return Err(Failure::usage(format!("--url: {url:?} must begin with http:// or https://")));
    }
    let (mut artifacts, mut uploads) = (Vec::<Artifact>::new(), Vec::<LocalFile>::new());
    for input in inputs {
        let protocols =
            protocols.iter().copied().chain(input.protocol.filter(|_| input.is_found).and_then(Updater::protocol)).collect();
        let file = LocalFile::read(&input.path, &protocols).map_err(|error| Failure::usage(format!("{error:#}")))?;
        let is_one = inputs.len() == 1 && !input.is_found;
        let own_url =
            url.map(
                |url| {
                    if is_one { url.to_owned() } else { format!("{}/{}", url.trim_end_matches('/'), path_segment(&input.name)) }
                },
            );
        let (name, platform, signature) = (input.name.clone(), input.platform.clone(), input.signature.clone());
        let mut artifact = Artifact { name, platform, signature, ..file.artifact(own_url) };
        let options = images::Options { boards: input.boards.as_deref(), from: input.from.as_deref() };
        images::describe(&mut artifact, input.image.as_ref(), options, version).map_err(|error| invalid(&input.path, error))?;
        if !input.sha512.is_empty() && artifact.digests.sha512.as_ref() != Some(&input.sha512) {
            return Err(invalid(
                &input.path,
                "differs from the sha512 in its channel file; it was changed or cut after the build",
            ));
        }
        let namesakes = || artifacts.iter().filter(|other| other.file_name() == artifact.name);
        // Several channel files may list it.
        if namesakes().any(|other| other.sha256 == artifact.sha256 && other.audience() == artifact.audience()) {
            continue;
        }
        if namesakes().any(|other| other.audience() == artifact.audience() || (url.is_some() && other.sha256 != artifact.sha256))
        {
            return Err(invalid(
                &input.path,
                "another file has the same name; rename it, or host both and set PATH,platform=OS-ARCH",
            ));
        }
        if namesakes().next().is_some() {
            artifact.name = format!(
                "{}/{}",
                artifact.boards().next().map_or_else(|| artifact.target().to_string(), board::id_part),
                artifact.name
            );
        }
        if artifact.boards().next().is_none()
            && artifacts.iter().filter(|it| it.boards().next().is_none()).count() == ARTIFACTS_MAX
        {
            return Err(invalid(&input.path, format!("a release has at most {ARTIFACTS_MAX} files")));
        }
        artifacts.push(artifact);
        if url.is_none() && uploads.iter().all(|other| other.sha256 != file.sha256) {
            uploads.push(file);
        }
    }
    describe(&artifacts);
    Ok(Contents { artifacts, uploads })
}

/// Shows which devices will get which file.
fn describe(artifacts: &[Artifact]) {
    let is_notable = |file: &&Artifact| artifacts.len() > 1 || file.platform.is_some() || file.signature.is_some();
    for file in artifacts.iter().filter(|file| !file.is_block_map()).filter(is_notable) {
        let signed = if file.signature.is_some() { " (signed)" } else { "" };
        note(format!("{:<24} {}{signed}", file.audience(), file.name));
    }
    let custom = BTreeSet::from_iter(artifacts.iter().map(Artifact::target).filter(|it| it.is_custom()).filter_map(|it| it.os));
    if let Some(os) = custom.first() {
        let others = if custom.len() > 1 { ", and likewise for the other boards" } else { "" };
        note(format!(
            "{os} is not a known operating system, so it names a board: it fits devices that report board={os} or platform={os}{others}"
        ));
    }
}

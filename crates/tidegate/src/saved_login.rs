//! The token of `tidegate login`. It is saved per endpoint, so that it is never sent to another cluster.

use std::path::PathBuf;

use anyhow::Context as _;
use tidegate_client::Token;
use tidegate_model::Digest;
use tidegate_platform::Platform;

use crate::exit::Outcome;
use crate::files;

fn directory() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    Some(variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?.join("tidegate/logins"))
}

fn paths(endpoints: &[String]) -> impl Iterator<Item = PathBuf> {
    let name = |endpoint: &str| Digest::of("endpoint", endpoint.trim().trim_end_matches('/').as_bytes()).to_string();
    endpoints.iter().filter_map(move |endpoint| Some(directory()?.join(name(endpoint))))
}

/// The token, if the login was for all of these endpoints.
pub fn read(endpoints: &[String]) -> Option<Token> {
    let mut secrets = paths(endpoints).map(|path| std::fs::read_to_string(path).ok());
    let first = secrets.next()??;
    secrets.all(|other| other.as_ref() == Some(&first)).then(|| Token::new(&first).ok())?
}

/// Saves it.
pub fn write(endpoints: &[String], secret: &str) -> Outcome {
    let directory = directory().context("HOME is not set; use --secret-file")?;
    Platform::system().vfs.create_dir_all(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    paths(endpoints).try_for_each(|path| files::write_private(&path, secret))
}

/// Deletes it.
pub fn remove(endpoints: &[String]) -> Outcome {
    Ok(paths(endpoints)
        .filter(|path| path.exists())
        .try_for_each(std::fs::remove_file)
        .context("cannot delete the saved token")?)
}

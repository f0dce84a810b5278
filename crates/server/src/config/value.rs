//! Parsers for single values. Each error states the violated rule.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidegate_model::Span;

use super::fragment::Raw;
use crate::limits::{CONFIG_DURATION_MAX, CONFIG_LIST_MAX};

pub(super) fn text(raw: &Raw) -> Result<String, String> {
    match raw {
        Raw::One(text) if text.is_empty() => Err("must not be empty".to_owned()),
        Raw::One(text) => Ok(text.clone()),
        Raw::Many(_) => Err("must be one value, not a list".to_owned()),
    }
}

/// Expands a leading `~/` to `home`, which no shell does in a file or after `--flag=`.
pub(super) fn path(raw: &Raw, home: Option<&str>) -> Result<PathBuf, String> {
    let text = text(raw)?;
    let Some(rest) = text.strip_prefix('~') else { return Ok(PathBuf::from(text)) };
    match (rest.strip_prefix('/'), home.filter(|home| !home.is_empty())) {
        (None, _) if !rest.is_empty() => Err(format!("must be an absolute path, or ./{text} for a name that starts with ~")),
        (_, None) => Err("cannot expand ~ because HOME is not set".to_owned()),
        (rest, Some(home)) => Ok(Path::new(home).join(rest.unwrap_or_default().trim_start_matches('/'))),
    }
}

pub(super) fn number(raw: &Raw, min: u64, max: u64) -> Result<u64, String> {
    let rule = || format!("must be an integer from {min} to {max}");
    let value: u64 = text(raw)?.replace('_', "").parse().map_err(|_| rule())?;
    if (min..=max).contains(&value) { Ok(value) } else { Err(rule()) }
}

pub(super) fn switch(raw: &Raw) -> Result<bool, String> {
    match text(raw)?.as_str() {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err("must be true or false".to_owned()),
    }
}

pub(super) fn word(raw: &Raw, words: &[&str]) -> Result<String, String> {
    let text = text(raw)?;
    if words.contains(&text.as_str()) { Ok(text) } else { Err(format!("must be one of {}", words.join(", "))) }
}

pub(super) fn socket_address(raw: &Raw) -> Result<SocketAddr, String> {
    text(raw)?.parse().map_err(|_| "must be ADDRESS:PORT with a numeric address, such as 127.0.0.1:7401".to_owned())
}

pub(super) fn host_port(text: &str) -> Result<String, String> {
    let rule = || "must be HOST:PORT with a port from 1 to 65535".to_owned();
    let (host, port) = text.rsplit_once(':').ok_or_else(rule)?;
    let is_port = port.parse::<u16>().is_ok_and(|port| port > 0);
    let is_host = !host.is_empty() && host.len() <= 253 && !host.chars().any(|c| c.is_whitespace() || c == '/');
    if is_port && is_host { Ok(text.to_owned()) } else { Err(rule()) }
}

pub(super) fn host_ports(raw: &Raw) -> Result<Vec<String>, String> {
    let texts: Vec<String> = match raw {
        Raw::One(text) => text.split(',').map(|part| part.trim().to_owned()).collect(),
        Raw::Many(texts) => texts.clone(),
    };
    if texts.len() > CONFIG_LIST_MAX {
        return Err(format!("must name <= {CONFIG_LIST_MAX} addresses"));
    }
    let parsed: Vec<String> = texts.iter().map(|text| host_port(text)).collect::<Result<_, _>>()?;
    let distinct: std::collections::BTreeSet<&String> = parsed.iter().collect();
    if distinct.len() == parsed.len() { Ok(parsed) } else { Err("must name each address once".to_owned()) }
}

pub(super) fn duration(raw: &Raw) -> Result<Duration, String> {
    duration_within(raw, CONFIG_DURATION_MAX)
}

pub(super) fn duration_within(raw: &Raw, max: Duration) -> Result<Duration, String> {
    let duration = Duration::from(Span::parse(&text(raw)?).ok_or("must be a duration such as 200ms, 5s or 1m30s")?);
    if duration <= max { Ok(duration) } else { Err(format!("must be <= {max:?}")) }
}

pub(super) fn bucket(raw: &Raw) -> Result<String, String> {
    let url = text(raw)?;
    let is_valid = url.strip_prefix("s3://").is_some_and(|rest| !rest.starts_with('/') && !rest.is_empty());
    if is_valid { Ok(url) } else { Err("must be s3://BUCKET or s3://BUCKET/PREFIX".to_owned()) }
}

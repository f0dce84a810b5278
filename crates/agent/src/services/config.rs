//! Reads the files of `--services`: `NAME.toml` per service, whose keys are the agent's flags.

use std::collections::BTreeMap;
use std::path::Path;

use clap::{CommandFactory as _, Parser};
use tidegate_platform::{Vfs, text};
use toml::{Table, Value};

use crate::data_dir::DataDir;
use crate::flags::RunArguments;
use crate::limits::{SERVICE_FILE_BYTES_MAX, SERVICES_MAX};
use crate::settings::Settings;

/// Flags that hold for the entire agent.
pub(crate) const AGENT_FLAGS: [&str; 10] =
    ["upstream", "ca", "cert", "key", "share", "site", "services", "self-update", "dir", "log-level"];
/// Keys that may have several values.
pub(crate) const LISTS: [&str; 4] = ["with", "tag", "env", "arguments"];

#[derive(Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
struct ServiceFile {
    #[command(flatten)]
    flags: RunArguments,
}

/// The settings of each service, and one message per invalid file. A service whose file cannot be used keeps its `current` settings.
pub(super) fn load(
    vfs: &dyn Vfs,
    directory: &Path,
    flags: &RunArguments,
    root: &DataDir,
    current: &BTreeMap<String, Settings>,
) -> (BTreeMap<String, Settings>, Vec<String>) {
    let files = match vfs.read_dir(directory) {
        Ok(files) => files,
        Err(error) => return (current.clone(), vec![format!("cannot read {}: {error}", directory.display())]),
    };
    let (mut services, mut errors) = (BTreeMap::<String, Settings>::new(), Vec::new());
    for file in files.iter().filter(|file| !file.starts_with('.')) {
        let path = directory.join(file);
        let Some((name, _)) = file.rsplit_once('.').filter(|(_, extension)| extension.eq_ignore_ascii_case("toml")) else {
            tracing::warn!(file = %path.display(), "skipped: the name of a service file ends with .toml");
            continue;
        };
        let content = vfs.read_bounded(&path, SERVICE_FILE_BYTES_MAX).map_err(|error| error.to_string());
        let settings = content.and_then(|content| parse(name, &content, directory, flags, root)).and_then(|settings| {
            match services
                .iter()
                .find(|(other, own)| *other == name || (own.product == settings.product && own.device == settings.device))
            {
                Some((other, _)) => Err(format!("service {other} has the same name, or the same product and device key")),
                None if services.len() >= SERVICES_MAX => Err(format!("an agent runs at most {SERVICES_MAX} services")),
                None => Ok(settings),
            }
        });
        let settings = settings.map_err(|error| errors.push(format!("{}: {error}", path.display())));
        if let Some(settings) = settings.ok().or_else(|| current.get(name).cloned()) {
            services.entry(name.to_owned()).or_insert(settings);
        }
    }
    (services, errors)
}

fn parse(name: &str, content: &[u8], directory: &Path, flags: &RunArguments, root: &DataDir) -> Result<Settings, String> {
    settings(name, table(content)?, directory, flags, &root.service(name))
}

/// The keys of a file, spelled as flags.
pub(crate) fn table(content: &[u8]) -> Result<Table, String> {
    let text = text::decode_utf16(content).or_else(|| String::from_utf8(content.to_vec()).ok()).ok_or("must be UTF-8 text")?;
    let table: Table = text.trim_start_matches('\u{feff}').parse().map_err(|error: toml::de::Error| {
        let line = error.span().map_or(1, |span| text.bytes().take(span.start).filter(|byte| *byte == b'\n').count() + 1);
        format!("line {line}: {}", error.message())
    })?;
    let count = table.len();
    let table: Table = table.into_iter().map(|(key, value)| (key.replace('_', "-"), value)).collect();
    if table.len() < count { Err("a key is set twice, with - and with _".to_owned()) } else { Ok(table) }
}

/// The settings of the file `name` in `directory`, with the defaults of the command line.
pub(crate) fn settings(
    name: &str,
    mut table: Table,
    directory: &Path,
    flags: &RunArguments,
    dir: &DataDir,
) -> Result<Settings, String> {
    table.entry("product").or_insert_with(|| name.into());
    let arguments = table.remove("arguments").map(|arguments| texts("arguments", &arguments)).transpose()?;
    let mut line = vec!["--upstream=inherited".to_owned()];
    for (key, value) in &table {
        line.extend(flag(key, value)?);
    }
    line.extend(arguments.into_iter().flat_map(|arguments| std::iter::once("--".to_owned()).chain(arguments)));
    if !line.iter().any(|flag| flag == "--run" || flag.starts_with("--install=")) {
        return Err("must have `run = true` or `install = \"COMMAND\"`".to_owned());
    }
    let own = ServiceFile::try_parse_from(line).map_err(|error| {
        let text = error.to_string();
        let cause = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
        cause.split_whitespace().collect::<Vec<_>>().join(" ")
    });
    let own = own?.flags;
    // A machine credential serves all services. Without --services, the flag names a token of the agent's only product.
    let machine_credential = flags.enrol_token_file.clone().filter(|_| flags.services.is_some());
    let merged = RunArguments {
        upstream: flags.upstream.clone(),
        device: own.device.or_else(|| flags.device.clone()),
        device_token_file: own.device_token_file.map(|path| directory.join(path)).or_else(|| flags.device_token_file.clone()),
        enrol_token_file: own.enrol_token_file.map(|path| directory.join(path)).or(machine_credential),
        root: own.root.map(|path| directory.join(path)),
        attributes: [flags.attributes.clone(), own.attributes].concat(),
        tags: [flags.tags.clone(), own.tags].concat(),
        ..own
    };
    merged.settings(dir.path().to_owned()).map_err(|error| error.to_string())
}

/// The command-line form of one key.
fn flag(key: &str, value: &Value) -> Result<Vec<String>, String> {
    if AGENT_FLAGS.contains(&key) {
        return Err(format!("{key} applies to all services: set --{key} on the command line"));
    }
    let command = ServiceFile::command();
    let Some(known) = command.get_arguments().find(|argument| argument.get_long() == Some(key)) else {
        let keys = command.get_arguments().filter_map(clap::Arg::get_long).filter(|key| !AGENT_FLAGS.contains(key));
        return Err(format!("unknown key {key:?}; the keys are {}, arguments", keys.collect::<Vec<_>>().join(", ")));
    };
    match value {
        _ if known.get_action().takes_values() => Ok(texts(key, value)?.iter().map(|text| format!("--{key}={text}")).collect()),
        Value::Boolean(is_set) => Ok(is_set.then(|| format!("--{key}")).into_iter().collect()),
        _ => Err(format!("{key} must be true or false")),
    }
}

/// The values of one key, as on the command line.
pub(crate) fn texts(key: &str, value: &Value) -> Result<Vec<String>, String> {
    let scalar = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        _ => Err(format!("{key} must be a string in quotes or an integer")),
    };
    let pair = |(name, value)| {
        scalar(value).map(|value| if value.contains('"') { format!("{name}={value}") } else { format!("{name}=\"{value}\"") })
    };
    match value {
        Value::Array(items) if LISTS.contains(&key) => items.iter().map(scalar).collect(),
        Value::Table(pairs) if key == "with" => pairs.iter().map(pair).collect(),
        Value::Table(pairs) if key == "env" => {
            pairs.iter().map(|(name, value)| Ok(format!("{name}={}", scalar(value)?))).collect()
        }
        _ if key == "arguments" => Err("arguments must be a list, such as [\"--port\", \"8080\"]".to_owned()),
        _ => scalar(value).map(|text| vec![text]),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use tidegate_platform::StdVfs;

    use super::*;
    use crate::settings::{Health, Job};

    fn check(content: impl AsRef<[u8]>) -> Result<Settings, String> {
        let line = ["--services=/etc/s", "--upstream=http://a", "--device=m1", "--with=env=prod,mf=any"];
        let flags = ServiceFile::try_parse_from(line).unwrap().flags;
        parse("web", content.as_ref(), Path::new("/etc/s"), &flags, &DataDir::new(Arc::new(StdVfs), "/data".into()))
    }

    #[test]
    fn keys_are_flags_and_the_command_line_supplies_defaults() {
        let text = "run = true\nhealth_port = 80\nwith = {mf = \"web*\"}\ndevice-token-file = \"t\"\narguments = [\"-p\", 80]\n";
        let settings = check(text).unwrap();
        assert_eq!(
            (settings.product.as_str(), settings.device.as_deref(), &settings.health),
            ("web", Some("m1"), &Health::Port(80))
        );
        assert_eq!(["env", "mf"].map(|name| &settings.attributes[name]), ["prod", "web*"]);
        assert_eq!(settings.job, Job::Service { entry: None, arguments: vec!["-p".into(), "80".into()] });
        assert_eq!(
            (settings.dir.to_str(), settings.device_token_file.as_deref()),
            (Some("/data/services/web"), Some(Path::new("/etc/s/t")))
        );
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        assert_eq!(check(&windows).unwrap(), settings);
        assert_eq!(check(windows.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>()).unwrap(), settings);
    }

    #[test]
    fn errors_name_the_cause() {
        for (text, expected) in [
            ("", "must have `run = true`"),
            ("run = true\nhealth = curl", "line 2: "),
            ("run = \"yes\"", "run must be true or false"),
            ("run = true\nhelth = \"true\"", "unknown key \"helth\"; the keys are product, "),
            ("run = true\nupstream = \"http://b\"", "upstream applies to all services"),
            ("run = true\nuser = \"no-such-user\"", "--user: user \"no-such-user\" is not in /etc/passwd"),
            ("run = true\nenv = [\"PORT\"]", "invalid value 'PORT' for '--env <NAME=VALUE>'"),
            ("run = true\ngrace = 5", "invalid value '5' for '--grace <TIME>'"),
            ("run = true\ninstall = \"x\"", "the argument"),
            ("run = true\narguments = \"-p 80\"", "arguments must be a list"),
        ] {
            let error = check(text).unwrap_err();
            assert!(error.starts_with(expected), "{text}: {error}");
        }
    }
}

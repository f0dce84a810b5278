//! The flags of `run`, and their validation. They are also the keys of a service file.

use std::collections::BTreeMap;
use std::env::consts::{ARCH, OS};
use std::ffi::OsString;
// past the seam: reads the accounts of this machine
use std::fs::read_to_string;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use tidegate_http::Url;
use tidegate_model::Span;
use tidegate_model::limits::ATTRIBUTES_MAX;
use tidegate_model::pairs::{self, Pair};
use tidegate_model::platform::{AGENT_ATTRIBUTE, Platform};
use tidegate_platform::KeyPair;

use crate::error::Error;
use crate::limits::SHARED_BYTES_MIN;
use crate::machine::{Mode, Rules};
use crate::messages::Target;
use crate::settings::{CHECK_IN_VARIABLE, Health, Job, Settings, Sharing, User};

/// The longest time limit.
const NEVER: Duration = Duration::from_secs(10 * 365 * 24 * 3_600);

/// The flags that belong into the file of a service.
const SERVICE_FLAGS: [&str; 22] = [
    "product",
    "from_release",
    "from_version",
    "artifact",
    "is_run",
    "install",
    "install_within",
    "entry",
    "user",
    "environment",
    "beside",
    "reboots",
    "health",
    "health_port",
    "health_within",
    "health_every",
    "health_timeout",
    "confirm_within",
    "probation",
    "grace",
    "keep_file",
    "arguments",
];

/// The flags of `run`.
#[derive(Debug, Clone, Args)]
pub struct RunArguments {
    /// Product id
    #[arg(long, required_unless_present = "services", value_name = "ID", help_heading = "Device")]
    pub product: Option<String>,
    /// Run many services: one per NAME.toml in this directory, with flags such as `run = true` as keys; SIGHUP reloads it
    #[arg(long, value_name = "DIR", conflicts_with_all = SERVICE_FLAGS, help_heading = "Installation")]
    pub services: Option<PathBuf>,
    /// Update the agent itself from the product that this NAME.toml describes; the file may be empty
    #[arg(long, value_name = "FILE", help_heading = "Installation")]
    pub self_update: Option<PathBuf>,
    /// Device URLs of nodes or edges, in failover order
    #[arg(long, required = true, value_delimiter = ',', value_name = "URL[,URL...]", help_heading = "Connection")]
    pub upstream: Vec<String>,
    /// Device key [default: generated on first start]
    #[arg(long, value_name = "KEY", help_heading = "Device")]
    pub device: Option<String>,
    /// File with the device's credential, which sets the device key, or with a token of the device or its product
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub device_token_file: Option<PathBuf>,
    /// File with an enrolment token. At its first start, the agent obtains a credential and a new device key with it.
    /// With --services, the machine credential from `join`
    #[arg(long, value_name = "FILE", help_heading = "Connection", conflicts_with_all = ["device", "device_token_file"])]
    pub enrol_token_file: Option<PathBuf>,
    /// The product's root.json, from `tidegate trust init`. Only files that are signed under it are installed
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub root: Option<PathBuf>,
    /// Device attributes, e.g. env=prod,region=eu (repeatable)
    #[arg(long = "with", value_name = "NAME=VALUE,...", value_parser = attributes, help_heading = "Device")]
    pub attributes: Vec<Attributes>,
    /// Device tag (repeatable)
    #[arg(long = "tag", value_name = "TAG", help_heading = "Device")]
    pub tags: Vec<String>,
    /// Release installed before the agent's first update
    #[arg(long, value_name = "RELEASE", help_heading = "Device")]
    pub from_release: Option<String>,
    /// Version installed before the agent's first update [default: none, so it gets the current release]
    #[arg(long, value_name = "VERSION", help_heading = "Device")]
    pub from_version: Option<String>,
    /// Name of the file to install, for releases that have several
    #[arg(long, value_name = "NAME", help_heading = "Installation")]
    pub artifact: Option<String>,
    /// Run the file as a supervised service, with the arguments after `--`
    #[arg(long = "run", required_unless_present_any = ["install", "services"], conflicts_with = "install", help_heading = "Installation")]
    pub is_run: bool,
    /// Install the file with this shell command; its path is in $TIDEGATE_FILE
    #[arg(long, value_name = "COMMAND", help_heading = "Installation")]
    pub install: Option<String>,
    /// Time limit of the install command; 0s for none
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration, help_heading = "Installation")]
    pub install_within: Duration,
    /// Unpack the file as an archive and run this executable in it
    #[arg(long, value_name = "PATH", conflicts_with = "install", help_heading = "Installation")]
    pub entry: Option<PathBuf>,
    /// Run the service and its health command as this user
    #[arg(long, value_name = "USER[:GROUP]", conflicts_with = "install", help_heading = "Installation")]
    pub user: Option<String>,
    /// Environment variable for the service, the install command and the health command (repeatable)
    #[arg(long = "env", value_name = "NAME=VALUE", value_parser = variable, help_heading = "Installation")]
    pub environment: Vec<(String, OsString)>,
    /// Keep the old version running until the new one is healthy
    #[arg(long, conflicts_with_all = ["install", "health_port"], help_heading = "Installation")]
    pub beside: bool,
    /// The install command reboots the device; check health only after the reboot
    #[arg(long, conflicts_with = "is_run", help_heading = "Installation")]
    pub reboots: bool,
    /// Health check: a shell command that exits with 0
    #[arg(long, value_name = "COMMAND", help_heading = "Health")]
    pub health: Option<String>,
    /// Health check: a local TCP port that accepts connections
    #[arg(long, value_name = "PORT", conflicts_with = "health", help_heading = "Health")]
    pub health_port: Option<u16>,
    /// Time limit for a process to become healthy after its start
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration, help_heading = "Health")]
    pub health_within: Duration,
    /// Interval between health checks; three failures in a row restart a service. With 0s, only updates are checked
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = duration, help_heading = "Health")]
    pub health_every: Duration,
    /// Time limit of one health check
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration, help_heading = "Health")]
    pub health_timeout: Duration,
    /// Time limit for confirming an installation that has a health check or reboots
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = duration, help_heading = "Health")]
    pub confirm_within: Duration,
    /// Period after an update in which repeated crashes or failed health checks cause a rollback
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration, help_heading = "Health")]
    pub probation: Duration,
    /// Time between SIGTERM and SIGKILL
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = duration, help_heading = "Installation")]
    pub grace: Duration,
    /// Keep the installed file as the base for delta updates; plain executables are always kept
    #[arg(long, help_heading = "Downloads")]
    pub keep_file: bool,
    /// Share large files with peers of the site, listening on this private address
    #[arg(long, value_name = "ADDRESS:PORT", requires = "site", help_heading = "Downloads")]
    pub share: Option<SocketAddr>,
    /// Site name, shared by all devices that can reach each other
    #[arg(long, value_name = "NAME", requires = "share", help_heading = "Downloads")]
    pub site: Option<String>,
    /// CA certificates (PEM) for verifying servers [default: the system's]
    #[arg(long, value_name = "FILE", help_heading = "Connection")]
    pub ca: Option<PathBuf>,
    /// Client certificate (PEM), which identifies the device. Its common name is the device key
    #[arg(long, value_name = "FILE", requires = "key", help_heading = "Connection")]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "cert", help_heading = "Connection")]
    pub key: Option<PathBuf>,
    /// Arguments for the service
    #[arg(last = true, value_name = "ARGUMENTS", conflicts_with = "install")]
    pub arguments: Vec<OsString>,
}

/// The value of one `--with`.
#[derive(Debug, Clone)]
pub struct Attributes(Vec<Pair>);

impl RunArguments {
    /// Validates the flags.
    ///
    /// # Errors
    /// [`Error::Usage`] names the flag.
    pub fn settings(&self, dir: PathBuf) -> Result<Settings, Error> {
        let usage = |message: String| Err(Error::Usage(message));
        let Some(product) = self.product.clone() else { return usage("--product is required".to_owned()) };
        let upstreams = self.upstreams()?;
        if let Some(entry) = &self.entry
            && !entry.components().all(|part| matches!(part, std::path::Component::Normal(_) | std::path::Component::CurDir))
        {
            return usage(format!("--entry {} must be a path within the archive", entry.display()));
        }
        let (job, mode) = match &self.install {
            Some(command) => (Job::Hook { command: command.clone() }, Mode::Hook { awaits_reboot: self.reboots }),
            None => {
                let job = Job::Service { entry: self.entry.clone(), arguments: self.arguments.clone() };
                (job, Mode::Service { is_beside: self.beside })
            }
        };
        let health_within = self.health_within.max(Duration::from_millis(1));
        let health = match (&self.health, self.health_port) {
            (Some(command), _) => Health::Command(command.clone()),
            (None, Some(port)) => Health::Port(port),
            (None, None) => Health::None,
        };
        let ms = |time: Duration| i64::try_from(time.as_millis()).unwrap_or(i64::MAX / 4).min(i64::MAX / 4);
        let rules = Rules {
            artifact: self.artifact.clone(),
            health_within_ms: ms(health_within),
            health_every_ms: ms(self.health_every),
            alive_ms: (health == Health::None).then(|| ms((health_within / 2).min(Duration::from_secs(5)))),
            probation_ms: ms(self.probation),
            confirm_within_ms: ms(self.confirm_within),
            ..Rules::new(mode)
        };
        // A device without the service updates like one with the oldest version.
        let nothing = (self.is_run && self.from_release.is_none()).then(|| "0.0.0".to_owned());
        let version = self.from_version.clone().or(nothing);
        let pairs = self.attributes.iter().flat_map(|pairs| &pairs.0);
        let mut attributes: BTreeMap<_, _> = pairs.map(|pair| (pair.name.clone(), pair.value.clone())).collect();
        // A file that is chosen by name may be for another machine, such as an attached controller.
        if self.artifact.is_none() && attributes.len() < ATTRIBUTES_MAX {
            attributes.entry(AGENT_ATTRIBUTE.to_owned()).or_insert_with(|| format!("{OS}-{ARCH}"));
        }
        let platform = Platform::of_device(|name| attributes.get(name).map(String::as_str)).to_string();
        let rules = Rules { platform, ..rules };
        Ok(Settings {
            // Children have another working directory, and receive paths below this one.
            dir: std::path::absolute(dir)?,
            product,
            device: self.device.clone(),
            device_token_file: self.device_token_file.clone(),
            enrol_token_file: self.enrol_token_file.clone(),
            root: self.root.clone(),
            upstreams,
            attributes,
            tags: self.tags.clone(),
            runs: Target { release: self.from_release.clone(), bundle: None, version },
            rules,
            job,
            user: self.user.as_deref().map(user).transpose()?,
            environment: self.environment.iter().cloned().collect(),
            check_in_file: check_in_file(),
            health,
            health_timeout: self.health_timeout.max(Duration::from_millis(1)),
            install_within: if self.install_within.is_zero() { NEVER } else { self.install_within.min(NEVER) },
            grace: self.grace.min(NEVER),
            // The health command keeps running after the installation.
            keeps_file: self.keep_file || self.health.as_ref().is_some_and(|command| command.contains("TIDEGATE_FILE")),
            sharing: self.sharing(),
            ca: self.ca.clone(),
            certificate: self.certificate(),
        })
    }

    pub(crate) fn upstreams(&self) -> Result<Vec<Url>, Error> {
        if self.upstream.is_empty() {
            return Err(Error::Usage("--upstream is required".to_owned()));
        }
        // Parsed here because clap would print an invalid value, including its password.
        let parse = |text: &String| text.parse::<Url>().ok().filter(|_| !text.contains('?'));
        self.upstream.iter().map(parse).collect::<Option<_>>().ok_or_else(|| {
            Error::Usage(
                "each --upstream must be a URL such as http://127.0.0.1:7401, with no query and a percent-encoded password"
                    .to_owned(),
            )
        })
    }

    pub(crate) fn certificate(&self) -> Option<KeyPair> {
        self.cert.clone().zip(self.key.clone()).map(|(certificate, key)| KeyPair { certificate, key })
    }

    pub(crate) fn sharing(&self) -> Option<Sharing> {
        self.share.zip(self.site.clone()).map(|(address, site)| Sharing { site, address, bytes_min: SHARED_BYTES_MIN })
    }
}

/// Set if a launcher has started this agent.
pub(crate) fn check_in_file() -> Option<PathBuf> {
    std::env::var_os(CHECK_IN_VARIABLE).map(PathBuf::from)
}

/// Resolves `--user` now: a wrong one must not count as a failure of each release.
fn user(text: &str) -> Result<User, Error> {
    let [passwd, groups] = ["/etc/passwd", "/etc/group"].map(|path| read_to_string(path).unwrap_or_default());
    let user = User::resolve(text, &passwd, &groups).map_err(|error| Error::Usage(format!("--user: {error}")))?;
    let own = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    if own.0 != 0 && own != (user.uid, user.gid) {
        return Err(Error::Usage(format!("--user {text} needs an agent that runs as root")));
    }
    Ok(user)
}

fn variable(text: &str) -> Result<(String, OsString), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty() && !text.contains('\0'));
    pair.map(|(name, value)| (name.to_owned(), value.into())).ok_or_else(|| "must be NAME=VALUE".to_owned())
}

fn attributes(text: &str) -> Result<Attributes, String> {
    pairs::parse(text).map(Attributes).map_err(|invalid| invalid.rule)
}

pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    Span::parse(text).map(Duration::from).ok_or_else(|| "must be a number with ms, s, m, h or d, such as 30s".to_owned())
}

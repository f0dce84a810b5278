//! Command failures and their exit codes, which scripts rely on.

use std::fmt;
use std::process::ExitCode;

use tidegate_client::Error as ClientError;
use tidegate_manifest::ManifestError;
use tidegate_platform::causes;
use tidegate_server::config::Problem;

/// The footer of `--help`.
pub const CODES: &str = "Exit codes:
  0  success
  1  rejected by the cluster, or a local error
  2  invalid flag, file or manifest
  3  cluster unreachable
  4  outcome unknown: retry with the printed --request-id
  5  `deploy`, `rollback` or `rollout wait` stopped waiting; the rollout continues
  6  the change awaits a second person's approval";

/// Why a command failed; decides the exit code.
#[derive(Debug)]
pub enum Failure {
    /// The cluster rejected the request (1).
    Refused(String),
    /// Invalid flags, files or manifests (2).
    Usage(String),
    /// The cluster could not be reached (3).
    Unreachable(String),
    /// The write may have happened (4).
    Unknown(String),
    /// A wait timed out or was interrupted (5).
    TimedOut(String),
    /// The write is stored as the proposal with this ID.
    AwaitsReview(u64, String),
    /// A local error: a file, a port, a child process (1).
    Local(anyhow::Error),
}

/// Result of a command.
pub type Outcome<T = ()> = Result<T, Failure>;

impl Failure {
    /// A usage error with this message.
    pub fn usage(message: impl fmt::Display) -> Self {
        Self::Usage(message.to_string())
    }

    /// For `map_err`: reports an invalid value under the name of its flag.
    pub fn flag(name: &str) -> impl Fn(tidegate_model::Invalid) -> Self {
        move |error| Self::usage(error.at(name))
    }

    /// The exit code.
    pub fn code(&self) -> ExitCode {
        ExitCode::from(match self {
            Self::Refused(_) | Self::Local(_) => 1,
            Self::Usage(_) => 2,
            Self::Unreachable(_) => 3,
            Self::Unknown(_) => 4,
            Self::TimedOut(_) => 5,
            Self::AwaitsReview(..) => 6,
        })
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(text)
            | Self::Usage(text)
            | Self::Unreachable(text)
            | Self::Unknown(text)
            | Self::TimedOut(text)
            | Self::AwaitsReview(_, text) => f.write_str(text),
            Self::Local(error) => f.write_str(&causes(error.as_ref())),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        match &error {
            ClientError::Refused(refusal) if refusal.code == "REVIEW_REQUIRED" => {
                Self::AwaitsReview(refusal.current_version.unwrap_or_default(), refusal.to_string())
            }
            // The message repeats the only field.
            ClientError::Refused(refusal) if matches!(&refusal.fields[..], [field] if field.document.is_none() && refusal.message.contains(&field.rule)) => {
                Self::Refused(format!("{}: {}", refusal.code, refusal.message))
            }
            ClientError::Refused(refusal) => Self::Refused(refusal.to_string()),
            ClientError::Unreachable(_) => Self::Unreachable(format!("UNREACHABLE: {error}")),
            ClientError::UnknownOutcome { request_id: Some(id), detail } => Self::Unknown(format!(
                "UNKNOWN_OUTCOME: {detail}\n  the write may have been applied; retry with --request-id {id} to find out"
            )),
            ClientError::UnknownOutcome { request_id: None, detail } => Self::Unknown(format!(
                "UNKNOWN_OUTCOME: {detail}\n  the change may have been applied; check `tidegate cluster status`"
            )),
            ClientError::Answer(_) => Self::Local(anyhow::anyhow!("{error}")),
        }
    }
}

impl From<anyhow::Error> for Failure {
    fn from(error: anyhow::Error) -> Self {
        Self::Local(error)
    }
}

impl From<Vec<ManifestError>> for Failure {
    fn from(errors: Vec<ManifestError>) -> Self {
        let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
        Self::Usage(format!("INVALID_OBJECT: nothing was applied\n{}", lines.join("\n")))
    }
}

impl From<Vec<Problem>> for Failure {
    fn from(problems: Vec<Problem>) -> Self {
        let lines: Vec<String> = problems.iter().map(ToString::to_string).collect();
        Self::Usage(lines.join("\n"))
    }
}

//! The response to a check, and its JSON encoding.

use tidegate_eligibility::Reason;
use tidegate_model::{Artifact, Timestamp};

use crate::download::Download;
use crate::json_writer as json;
use crate::trace::TraceLine;

/// The response to a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResponse<'a> {
    /// Whether there is an offer.
    pub eligible: bool,
    /// Reason code.
    pub reason: Reason,
    /// Release offered. NEEDS_USER is the only negative response that names one.
    pub target_release: Option<&'a str>,
    /// Bundle offered.
    pub target_bundle: Option<&'a str>,
    /// Version offered.
    pub version: Option<&'a str>,
    /// Files to download.
    pub artifacts: &'a [Artifact],
    /// `normal` or `critical`; only with an offer.
    pub urgency: Option<&'a str>,
    /// `auto`, `ask` or `info`; only with an offer.
    pub install_mode: Option<&'a str>,
    /// `release`, `override` or `revert`; only with an offer.
    pub source: Option<&'a str>,
    /// The notes of the offered release; only in JSON, like the next three fields.
    pub notes: &'a str,
    /// From when the offer installs without asking the user.
    pub deadline: Option<Timestamp>,
    /// Whether the device must not return to what it runs, once it has started the offered version.
    pub no_rollback: bool,
    /// What the device may download now, but not install.
    pub download: Option<&'a Download<'a>>,
    /// Config version of the snapshot.
    pub config_version: u64,
    /// Epoch of the cluster; not in JSON.
    pub epoch: u64,
    /// Proven age of that snapshot in milliseconds; absent if nothing is proven.
    pub staleness_ms: Option<u64>,
    /// Name of the responding node.
    pub node: &'a str,
    /// Seconds until the next check, with jitter.
    pub retry_after_s: u64,
    /// When there may be an offer, if that is known.
    pub next_eligible_at: Option<Timestamp>,
    /// When the offer expires.
    pub expires_at: Option<Timestamp>,
    /// The request's nonce.
    pub nonce: Option<&'a str>,
    /// Whether the check was evaluated for a time other than now.
    pub hypothetical: bool,
    /// Every candidate and step, if the request asked for it.
    pub trace: Vec<TraceLine>,
}

impl CheckResponse<'_> {
    /// Encodes all fields; `notes`, `deadline`, `no_rollback`, `download` and `hypothetical` only if they are set.
    #[must_use]
    pub fn to_json(&self) -> String {
        let mut text = String::with_capacity(1024);
        let out = &mut text;
        self.write_decision(out);
        json::field(out, "staleness_ms");
        json::optional(out, self.staleness_ms, json::number);
        json::text_field(out, "node", self.node);
        json::field(out, "retry_after_s");
        json::number(out, self.retry_after_s);
        json::field(out, "nonce");
        json::optional(out, self.nonce, json::text);
        if self.hypothetical {
            json::field(out, "hypothetical");
            out.push_str("true");
        }
        json::field(out, "trace");
        json::list(out, &self.trace, |out, line| {
            json::open(out, "step");
            json::text(out, line.step);
            json::field(out, "release");
            json::optional(out, line.release.as_deref(), json::text);
            json::text_field(out, "code", line.code);
            json::text_field(out, "detail", &line.detail);
            out.push('}');
        });
        out.push('}');
        text
    }

    /// Appends the fields that are the decision, without the closing brace: what an entity tag covers. The same decision
    /// gives the same bytes on every node.
    pub fn write_decision(&self, out: &mut String) {
        json::open(out, "eligible");
        out.push_str(if self.eligible { "true" } else { "false" });
        json::text_field(out, "reason", self.reason.as_str());
        let texts = [
            ("target_release", self.target_release),
            ("target_bundle", self.target_bundle),
            ("version", self.version),
            ("urgency", self.urgency),
            ("install_mode", self.install_mode),
            ("source", self.source),
        ];
        for (i, (name, value)) in texts.into_iter().enumerate() {
            if i == 3 {
                json::field(out, "artifacts");
                json::list(out, self.artifacts, artifact);
            }
            json::field(out, name);
            json::optional(out, value, json::text);
        }
        if !self.notes.is_empty() {
            json::text_field(out, "notes", self.notes);
        }
        if let Some(deadline) = self.deadline {
            json::field(out, "deadline");
            json::instant(out, deadline);
        }
        if self.no_rollback {
            json::field(out, "no_rollback");
            out.push_str("true");
        }
        self.download.into_iter().for_each(|it| download(out, it));
        json::field(out, "config_version");
        json::number(out, self.config_version);
        json::field(out, "next_eligible_at");
        json::optional(out, self.next_eligible_at, json::instant);
        json::field(out, "expires_at");
        json::optional(out, self.expires_at, json::instant);
    }
}

/// An object of its own, so that no client takes its files for those of an offer.
fn download(out: &mut String, download: &Download<'_>) {
    json::field(out, "download");
    json::open(out, "release");
    json::optional(out, download.release, json::text);
    json::text_field(out, "bundle", download.bundle);
    json::field(out, "version");
    json::optional(out, download.version, json::text);
    json::field(out, "files");
    json::list(out, &download.artifacts, artifact);
    json::field(out, "install_after");
    json::instant(out, download.install_after);
    out.push('}');
}

fn artifact(out: &mut String, artifact: &Artifact) {
    json::open(out, "name");
    json::text(out, &artifact.name);
    json::field(out, "size");
    json::number(out, artifact.size);
    json::text_field(out, "sha256", &artifact.sha256);
    if let Some(base) = &artifact.base_sha256 {
        json::text_field(out, "base_sha256", base);
    }
    if let Some(platform) = &artifact.platform {
        json::text_field(out, "platform", platform);
    }
    json::field(out, "url");
    json::optional(out, artifact.url.as_deref(), json::text);
    out.push('}');
}

//! `targets.json`: the signed files.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::{Map, json};
use sigstore_tuf::Metadata;
use tidegate_model::{Scheme, SignedTargets, Span, Timestamp, target_id};

use crate::envelope::{Unsigned, next_version};
use crate::error::Error;
use crate::root::Root;

const LIFETIME: Span = Span::from_days(365);
/// The file must fit one log entry.
const FILES_MAX: usize = 1_000;
/// [`Targets::make_room`] goes down to this, so that it runs rarely.
const FILES_AFTER_CLEANUP: usize = 800;
/// The earlier versions to which a new one may be reverted by default.
const REVERTS_DEFAULT: usize = 3;
/// What the signer states about a version. It is the `custom` field of each of its files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// The product.
    pub product: String,
    /// The version.
    pub version: String,
    /// How versions compare: `semver`, `dotted` or `integer`.
    pub scheme: String,
    /// Only for natural versions: their publication order. Agents that predate it compare by `scheme`, and refuse what they cannot read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
    /// A device never installs a lower one.
    pub security_epoch: u64,
    /// The lower versions that a device may go back to.
    pub revert_to: BTreeSet<String>,
}

impl Statement {
    /// A statement that allows no revert.
    #[must_use]
    pub fn new(product: &str, version: &str, scheme: impl Into<Scheme>, security_epoch: u64) -> Self {
        let (product, version, scheme) = (product.to_owned(), version.to_owned(), scheme.into());
        let (sequence, scheme) = ((scheme == Scheme::Natural).then_some(0), scheme.released().as_str().to_owned());
        Self { product, version, scheme, sequence, security_epoch, revert_to: BTreeSet::new() }
    }

    /// Whether its version is lower than another, which has this `sequence` if it was signed. `None` if they cannot be compared.
    pub(crate) fn is_below(&self, other: &str, sequence: Option<u64>) -> Option<bool> {
        let is_natural = self.sequence.or(sequence.filter(|sequence| *sequence > 0)).is_some();
        let scheme = if is_natural { Scheme::Natural } else { Scheme::parse(&self.scheme)? };
        let order = scheme.read(&self.version).zip(scheme.read(other)).and_then(|(own, other)| own.precedence(&other));
        match sequence.filter(|_| is_natural && order.is_none_or(Ordering::is_eq)) {
            Some(sequence) => Some(self.position() < sequence),
            None => order.map(Ordering::is_lt),
        }
    }

    /// Whether its version is known to be lower than another signed one.
    pub(crate) fn precedes(&self, other: &Self) -> bool {
        self.is_below(&other.version, Some(other.position())) == Some(true)
    }

    /// Versions that were signed before the product got natural versions come first.
    pub(crate) fn position(&self) -> u64 {
        self.sequence.unwrap_or(0)
    }
}

/// A signed file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its size in bytes.
    pub size: u64,
    /// In hex.
    pub sha256: String,
    /// The platform that it is built for; empty for all. `None` if the signer has not stated it.
    pub platform: Option<String>,
    /// Its version.
    pub statement: Statement,
}

/// The verified content of `targets.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Targets {
    /// Of the metadata.
    pub version: u64,
    /// When the metadata expires.
    pub expires_at: Timestamp,
    /// By version and file name.
    pub files: BTreeMap<(String, String), Target>,
}

impl Targets {
    /// Verifies the signatures, but not the expiry: a signer renews expired targets.
    ///
    /// # Errors
    /// The file is malformed, under-signed or of another product.
    pub fn verify(root: &Root, product: &str, json: &str) -> Result<Self, Error> {
        let metadata = Metadata::<sigstore_tuf::Targets>::from_slice(json.as_bytes())?;
        let role = root.0.role("targets").ok_or_else(|| Error::invalid("root.json has no targets role"))?;
        metadata.verify_threshold(&root.0.keys, role, "targets")?;
        Self::read(metadata.signed(), product)
    }

    pub(crate) fn read(signed: &sigstore_tuf::Targets, product: &str) -> Result<Self, Error> {
        let mut files = BTreeMap::new();
        for (path, file) in &signed.targets {
            let invalid = |rule: String| Error::invalid(format!("target {path}: {rule}"));
            let statement: Statement = serde_json::from_value(file.custom.clone().unwrap_or_default())
                .map_err(|error| invalid(format!("custom: {error}")))?;
            if statement.product != product {
                return Err(invalid(format!(
                    "is signed for product {}, not {product}; use that product's keys and root.json",
                    statement.product
                )));
            }
            let name = path
                .strip_prefix(&format!("{}/", statement.version))
                .ok_or_else(|| invalid("must be named VERSION/FILE".to_owned()))?;
            let sha256 = file.hashes.get("sha256").ok_or_else(|| invalid("must have a sha256".to_owned()))?.clone();
            let platform = file.custom.as_ref().and_then(|custom| custom["platform"].as_str()).map(str::to_owned);
            files.insert((statement.version.clone(), name.to_owned()), Target { size: file.length, sha256, platform, statement });
        }
        Ok(Self { version: signed.version, expires_at: Timestamp::from_secs(signed.expires.as_second()), files })
    }

    /// What the cluster stores of the verified file `json`.
    ///
    /// # Errors
    /// Devices could not use the repository.
    pub fn stored(&self, root: &Root, json: String, now: Timestamp) -> Result<SignedTargets, Error> {
        let (expires_at, root_expires_at) = (self.expires_at, root.expires_at());
        if let Some((role, at)) = [("root", root_expires_at), ("targets", expires_at)].into_iter().find(|(_, at)| *at <= now) {
            return Err(Error::expired(role, at));
        }
        if self.version > next_version(0, now.plus(Span::from_days(1))) {
            return Err(Error::invalid(format!(
                "targets version {} is ahead of the Unix time; correct the signer's clock",
                self.version
            )));
        }
        if root.0.consistent_snapshot || ["snapshot", "timestamp"].iter().any(|role| root.role(role).threshold != 1) {
            return Err(Error::invalid(
                "root.json must have no consistent snapshots, and a threshold of 1 for snapshot and timestamp",
            ));
        }
        self.require_room(0)?;
        let ids = self
            .files
            .iter()
            .map(|((version, name), file)| target_id((version, file.statement.security_epoch), name, file.size, &file.sha256));
        Ok(SignedTargets { json, ids: ids.collect(), expires_at, root_expires_at })
    }

    /// What is signed about a version.
    #[must_use]
    pub fn statement(&self, version: &str) -> Option<&Statement> {
        self.files.values().map(|file| &file.statement).find(|statement| statement.version == version)
    }

    /// The `sequence` of a version: as before, or else above all others. The time keeps it growing if those are removed.
    #[must_use]
    pub fn sequence(&self, version: &str, now: Timestamp) -> u64 {
        let highest = || self.files.values().map(|file| file.statement.position()).max().unwrap_or(0);
        self.statement(version).map_or_else(|| next_version(highest(), now), Statement::position)
    }

    /// The versions to which one may be reverted unless its signer says otherwise: as before, or else the highest few below it.
    ///
    /// Of the versions that those list, the `stable` ones are kept, so that a row of withdrawn releases leaves a way back. Recalled ones
    /// are dropped but not replaced. So a hostile cluster cannot get a version listed that no recent one lists.
    #[must_use]
    pub fn default_reverts(
        &self,
        version: &str,
        stable: &BTreeSet<String>,
        is_recalled: impl Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        if let Some(statement) = self.statement(version) {
            return statement.revert_to.clone();
        }
        let (mut chosen, mut kept) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..REVERTS_DEFAULT {
            let lower = self.files.values().map(|file| &file.statement);
            let lower = lower.filter(|other| {
                other.is_below(version, other.sequence.map(|_| u64::MAX)) == Some(true) && !chosen.contains(&other.version)
            });
            let highest = lower.reduce(|one, other| if one.precedes(other) { other } else { one });
            kept.extend(highest.into_iter().flat_map(|statement| statement.revert_to.intersection(stable)).cloned());
            chosen.extend(highest.map(|statement| statement.version.clone()));
        }
        chosen.into_iter().chain(kept).filter(|version| !is_recalled(version)).collect()
    }

    /// Whether so many more files would exceed the limit.
    #[must_use]
    pub fn lacks_room(&self, files: usize) -> bool {
        self.files.len() + files > FILES_MAX
    }

    /// Checks that so many more files fit.
    ///
    /// # Errors
    /// They would exceed the limit.
    pub fn require_room(&self, files: usize) -> Result<(), Error> {
        if self.lacks_room(files) {
            let advice = if files > FILES_MAX {
                "spread the boards over several products"
            } else {
                "remove some with `tidegate bundle unsign`"
            };
            return Err(Error::invalid(format!(
                "at most {FILES_MAX} files of versions that can still be offered can be signed, and this makes {}; {advice}",
                self.files.len() + files
            )));
        }
        Ok(())
    }

    /// Removes the lowest obsolete versions if there are too many files, and returns them. A device needs no signature of what it runs.
    pub fn make_room(&mut self, is_obsolete: impl Fn(&str) -> bool) -> Vec<String> {
        let mut removed = Vec::new();
        if !self.lacks_room(0) {
            return removed;
        }
        let statements = self.files.values().map(|file| &file.statement).filter(|statement| is_obsolete(&statement.version));
        let mut obsolete = Vec::from_iter(statements.cloned());
        while self.files.len() > FILES_AFTER_CLEANUP
            && let Some(lowest) = obsolete.iter().reduce(|one, other| if other.precedes(one) { other } else { one })
        {
            let version = lowest.version.clone();
            self.files.retain(|(own, _), _| *own != version);
            obsolete.retain(|statement| statement.version != version);
            removed.push(version);
        }
        removed
    }

    /// The next version of the metadata.
    #[must_use]
    pub fn draft(&self, root: &Root, now: Timestamp) -> Unsigned {
        let files = self.files.iter().map(|((version, name), file)| {
            let mut custom = json!(file.statement);
            file.platform.iter().for_each(|platform| custom["platform"] = json!(platform));
            (format!("{version}/{name}"), json!({"length": file.size, "hashes": {"sha256": file.sha256}, "custom": custom}))
        });
        let content = json!({"targets": Map::from_iter(files)});
        Unsigned::new("targets", next_version(self.version, now), now.plus(LIFETIME), content, root.role("targets").keys)
    }
}

//! A product's key directory, and the only way in which its TUF repository changes.
//!
//! The signer trusts its own `root.json`, not the cluster. It also keeps every root and the last targets, which a restore can lose.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use tidegate_client::Client;
use tidegate_client::admin::v1::PushMetadataRequest;
use tidegate_model::ProductId;
use tidegate_platform::{Backoff, OsRandom, Random as _};
use tidegate_signing::SigningKey;
use tidegate_tuf::{Key, Root, Targets, Unsigned};

use crate::cli::trust::{Keys, Signers};
use crate::exit::{Failure, Outcome};
use crate::output::note;
use crate::{files, time};

/// Attempts against concurrent signers. Each conflict means that one of them has finished, so this many jobs can sign at once.
const ATTEMPTS_MAX: u32 = 1_000;
const RETRY_BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));

/// Signs for one product.
pub struct Signer {
    pub product: ProductId,
    pub directory: PathBuf,
    commands: Vec<String>,
}

/// The newest verified metadata of directory and cluster.
pub struct Current {
    pub roots: Vec<String>,
    pub root: Root,
    pub targets: Targets,
    /// The version of the cluster's targets; 0 if it has none.
    pub stored_version: u64,
}

impl From<tidegate_tuf::Error> for Failure {
    fn from(error: tidegate_tuf::Error) -> Self {
        Self::Refused(format!("UNSIGNED: {error}"))
    }
}

impl Signer {
    pub fn of(keys: &Keys) -> Outcome<Self> {
        Self::open(&ProductId::new(&keys.product).map_err(Failure::flag("--product"))?, &keys.keys, &keys.signers)
    }

    pub fn open(product: &ProductId, directory: &Path, signers: &Signers) -> Outcome<Self> {
        if directory.is_file() {
            return Err(Failure::usage(format!("{}: must be the directory with root.json and the keys", directory.display())));
        }
        Ok(Self { product: product.clone(), directory: directory.to_owned(), commands: signers.commands.clone() })
    }

    /// Signs and uploads the targets after `edit`, unless that returns false and the cluster is up to date.
    pub async fn update(&self, client: &Client, edit: impl Fn(&mut Targets) -> Outcome<bool>) -> Outcome {
        for attempt in 1.. {
            let mut current = self.current(client).await?;
            if !edit(&mut current.targets)? && current.targets.version == current.stored_version {
                break;
            }
            match self.push(client, &current, &self.sign_targets(&current)?).await {
                Err(error) if error.code() == "CONFLICT" && attempt < ATTEMPTS_MAX => {
                    tokio::time::sleep(RETRY_BACKOFF.jittered(attempt - 1, OsRandom.u64())).await;
                }
                result => return Ok(result?),
            }
        }
        Ok(())
    }

    pub async fn current(&self, client: &Client) -> Outcome<Current> {
        let (product, pin) = (self.product.as_str(), self.directory.join("root.json"));
        let pinned = files::secret_text(&pin)?;
        let version = Root::verify(std::slice::from_ref(&pinned))
            .map_err(|error| Failure::usage(format!("{}: {error}", pin.display())))?
            .version();
        let stored = client
            .trust(Some(&self.product), false)
            .await?
            .products
            .pop()
            .and_then(|row| row.trust?.repository)
            .unwrap_or_default();
        let (mut roots, stored_targets) = (stored.roots, stored.targets.map(|targets| targets.json));
        let stored_version = stored_targets
            .as_ref()
            .map_or(Ok(0), |json| Targets::verify(&Root::verify(&roots)?, product, json).map(|targets| targets.version))?;
        for missing in roots.len() as u64 + 1..=version {
            let lost = |failure| {
                Failure::Refused(format!(
                    "UNSIGNED: the cluster lacks root {missing} of product {product}; use the directory that created it: {failure}"
                ))
            };
            roots.push(files::secret_text(&self.directory.join(format!("{missing}.root.json"))).map_err(lost)?);
        }
        let from_pin = &roots[(version as usize).saturating_sub(1)..];
        let root = Root::verify(from_pin)?;
        if !Root::is_same(&from_pin[0], &pinned) || root.product().is_some_and(|own| own != product) {
            return Err(Failure::Refused(format!(
                "UNSIGNED: {} is not a root of product {product}; use that product's key directory",
                pin.display()
            )));
        }
        let own = files::secret_text(&self.directory.join("targets.json")).ok();
        let valid = own.iter().chain(&stored_targets).filter_map(|json| Targets::verify(&root, product, json).ok());
        let lost = || {
            Failure::Refused(
                "UNSIGNED: no targets.json is signed under the newest root; use the directory that rotated it".to_owned(),
            )
        };
        Ok(Current { targets: valid.max_by_key(|targets| targets.version).ok_or_else(lost)?, roots, root, stored_version })
    }

    pub fn sign_targets(&self, Current { root, targets, stored_version, .. }: &Current) -> Outcome<String> {
        let next = Targets { version: targets.version.max(*stored_version), ..targets.clone() };
        self.sign("targets", next.draft(root, time::now()), |json| Targets::verify(root, self.product.as_str(), json).map(drop))
    }

    /// Signs with every fitting key of the directory and every command. Returns lines about the commands whose output was of no use.
    pub fn add_signatures(&self, role: &str, draft: &mut Unsigned) -> Outcome<String> {
        for path in
            files::entries(&self.directory)?.iter().filter(|path| path.extension().is_some_and(|extension| extension == "key"))
        {
            match read_key(path) {
                Ok(key) => drop(draft.add_signature(&key.sign(&draft.message))),
                Err(failure) => note(format!("warning: skipped {failure}")),
            }
        }
        // A command may hold the key of another role, and its text may hold a password.
        let mut rejected = String::new();
        for (number, command) in (1..).zip(&self.commands) {
            if !draft.add_signature(&run(command, &draft.message).context("--signer failed")?) {
                rejected += &format!(
                    "\n  --signer {number} printed no signature of a {role} key: check its key and format (minisign needs -l)"
                );
            }
        }
        Ok(rejected)
    }

    /// Adds the signatures. `verify` says whether they are enough.
    pub fn sign(
        &self,
        role: &str,
        mut draft: Unsigned,
        verify: impl Fn(&str) -> Result<(), tidegate_tuf::Error>,
    ) -> Outcome<String> {
        let rejected = self.add_signatures(role, &mut draft)?;
        let names = std::collections::BTreeSet::from_iter(
            draft
                .keys
                .iter()
                .filter(|key| draft.signers().all(|id| *id != key.id))
                .map(|key| file_name(role, key))
                .filter(|name| !self.directory.join(name).exists()),
        );
        let (json, names, directory) = (draft.finish(), Vec::from_iter(names).join(", "), self.directory.display());
        let offline =
            if role == "root" { "\n  for keys that stay offline, use `trust rotate --draft` and `trust sign-root`" } else { "" };
        verify(&json).map_err(|error| {
            Failure::Refused(format!(
                "UNSIGNED: {error}\n  the missing {role} keys are {names}: put them in {directory}, or sign with them by --signer{rejected}{offline}"
            ))
        })?;
        Ok(json)
    }

    /// Creates a private key in the directory.
    pub fn generate(&self, role: &str) -> Outcome<(Key, PathBuf)> {
        let (private, pem) = SigningKey::generate(|seed| OsRandom.fill(seed));
        let key = Key::from(private.public());
        let path = self.directory.join(file_name(role, &key));
        files::write_private(&path, &pem).map(|()| (key, path))
    }

    /// The generated key files of the directory that no role of this root has, as after a rotation or an interrupted command.
    pub fn unused_keys(&self, root: &Root) -> Vec<PathBuf> {
        let is_unused = |name: &str, role: &str| {
            let id = name.strip_prefix(role).and_then(|rest| rest.strip_prefix('-')?.strip_suffix(".key"));
            id.is_some_and(|id| id.len() == 8 && hex::decode(id).is_ok())
                && root.role(role).keys.iter().all(|key| file_name(role, key) != name)
        };
        let mut paths = files::entries(&self.directory).unwrap_or_default();
        paths.retain(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            ["root", "targets"].iter().any(|role| is_unused(&name, role))
        });
        paths
    }

    pub async fn push(&self, client: &Client, current: &Current, targets: &str) -> Result<(), tidegate_client::Error> {
        let (product, roots) = (self.product.to_string(), current.roots.clone());
        client
            .push_metadata(&PushMetadataRequest {
                product,
                roots,
                targets: targets.to_owned(),
                expected_version: current.stored_version,
            })
            .await?;
        // In CI, the directory is often read-only.
        drop(self.save(&current.roots, targets));
        Ok(())
    }

    /// Writes the metadata, which is public. `root.json` comes last, because it makes the other files count.
    pub fn save(&self, roots: &[String], targets: &str) -> Outcome {
        let numbered = (1..).zip(roots).map(|(version, root)| (format!("{version}.root.json"), root.as_str()));
        let pin = roots.last().map(|root| ("root.json".to_owned(), root.as_str()));
        for (name, content) in numbered.chain([("targets.json".to_owned(), targets)]).chain(pin) {
            let path = self.directory.join(name);
            if std::fs::read_to_string(&path).ok().as_deref() != Some(content) {
                files::write_private(&path, content)?;
                std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o644))
                    .map_err(anyhow::Error::new)?;
            }
        }
        Ok(())
    }
}

/// Reads a private key.
pub fn read_key(path: &Path) -> Outcome<SigningKey> {
    SigningKey::from_pem(&files::secret_text(path)?).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

fn file_name(role: &str, key: &Key) -> String {
    format!("{role}-{:.8}.key", key.id)
}

/// Standard input is a file, because Ed25519 signers need the length of the message.
fn run(command: &str, message: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut input = tempfile::NamedTempFile::new()?;
    input.write_all(message)?;
    let output = Command::new("sh").args(["-c", command]).stdin(input.reopen()?).stderr(Stdio::inherit()).output()?;
    anyhow::ensure!(output.status.success(), "{}", output.status);
    Ok(output.stdout)
}

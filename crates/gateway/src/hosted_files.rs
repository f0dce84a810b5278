//! An index of the files that devices may download.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};

use tidegate_eligibility::copies_of_paused;
use tidegate_eligibility::targets::can_revert_to;
use tidegate_model::platform::parameter;
use tidegate_model::{Artifact, Bundle, BundleId, BundleState, Catalog, DeviceKey, ProductId, Stored, missing_files};
use tidegate_signing::secret_hash;

use crate::admission::{DeviceToken, Rules, Unproven};

/// The hosted files of all bundles that are neither recalled nor stopped.
#[derive(Default)]
pub(crate) struct HostedFiles {
    by_digest: HashMap<String, Vec<HostedFile>>,
    block_maps: HashMap<(ProductId, String), HostedFile>,
    /// Devices by product and the SHA-256 of their own token. It is built at the first download with such a token.
    token_holders: OnceLock<HashMap<(String, String), DeviceKey>>,
}

/// A file of one bundle.
#[derive(Clone)]
pub(crate) struct HostedFile {
    bundle: Arc<Stored<Bundle>>,
    index: usize,
    /// The bundle is held because of missing files.
    pub(crate) is_held: bool,
    /// Anybody may download it.
    pub(crate) is_public: bool,
}

impl HostedFile {
    pub(crate) fn artifact(&self) -> &Artifact {
        &self.bundle.body.artifacts[self.index]
    }

    /// Marks it as public if the files of its product are.
    pub(crate) fn public_if(self, is_public: impl FnOnce(&ProductId) -> bool) -> Self {
        Self { is_public: is_public(&self.bundle.body.product), ..self }
    }

    /// The block map or extra file of this name, in the same bundle and for the same platform.
    fn companion(&self, name: &str) -> Option<Self> {
        let index = self.bundle.body.artifacts.iter().position(|other| {
            let is_companion = other.is_block_map() || other.parameter(parameter::EXTRA).is_some();
            is_companion
                && other.is_hosted()
                && other.file_name() == name
                && other.target().fit(self.artifact().target()).is_some()
        })?;
        Some(Self { index, ..self.clone() })
    }
}

/// The bundles that have been published, and that no release or override can offer now. Clients keep an offer for days, and
/// install it when their user agrees, so only the file can stop them.
fn stopped_bundles(catalog: &Catalog) -> BTreeSet<&BundleId> {
    let held_back = BTreeSet::from_iter(copies_of_paused(catalog).into_values().flatten());
    let published = || catalog.releases().values().map(|stored| &stored.body).filter(|release| release.linked);
    let mut stopped = BTreeSet::from_iter(published().map(|release| &release.bundle));
    let offered = published().filter(|release| can_revert_to(catalog, release) && !held_back.contains(&release.id));
    for bundle in offered.map(|release| &release.bundle).chain(catalog.overrides().values().map(|pin| &pin.body.bundle)) {
        stopped.remove(bundle);
    }
    stopped
}

impl HostedFiles {
    pub(crate) fn of(catalog: &Catalog) -> Self {
        let (mut files, stopped) = (Self::default(), stopped_bundles(catalog));
        for bundle in catalog.bundles().values().filter(|bundle| bundle.body.state != BundleState::Recalled) {
            for (index, artifact) in bundle.body.artifacts.iter().enumerate().filter(|(_, artifact)| artifact.is_hosted()) {
                let file = HostedFile {
                    bundle: Arc::clone(bundle),
                    index,
                    is_held: missing_files::is_held(catalog, &bundle.body.id),
                    is_public: false,
                };
                if artifact.is_block_map() {
                    files.block_maps.insert((bundle.body.product.clone(), artifact.file_name().to_owned()), file.clone());
                }
                // Electron needs the block map of the installed version for a differential update.
                if artifact.is_block_map() || !stopped.contains(&bundle.body.id) {
                    files.by_digest.entry(artifact.sha256.clone()).or_default().push(file);
                }
            }
        }
        files
    }

    /// The file with this digest. Clients derive other URLs by replacing its `name`, as if it were in a directory: Omaha those of
    /// extra files, and Electron those of the block maps of this version and of the installed one.
    pub(crate) fn find(
        &self,
        sha256: &str,
        name: Option<&str>,
        admit: impl Fn(&ProductId) -> Result<(), Unproven>,
    ) -> Result<Option<HostedFile>, Unproven> {
        let mut refusal = None;
        let all = self.by_digest.get(sha256).into_iter().flatten();
        let files: Vec<_> =
            all.filter(|file| admit(&file.bundle.body.product).map_err(|cause| refusal = Some(cause)).is_ok()).cloned().collect();
        refusal.filter(|_| files.is_empty()).map_or_else(|| Ok(self.choose(&files, name)), Err)
    }

    /// Admits a download. Its URL names no device, so the holder of a device token is looked up.
    pub(crate) fn admit(&self, rules: Rules<'_>, product: &str, token: &DeviceToken) -> Result<(), Unproven> {
        let verdict = rules.admit_request(product, None, token);
        if !matches!(verdict, Err(Unproven::Missing | Unproven::Private)) || token.secret().is_empty() {
            return verdict;
        }
        let holders = self.token_holders.get_or_init(|| {
            let records = rules.catalog.records().iter();
            records
                .filter_map(|(of, record)| Some(((of.to_string(), record.token_sha256()?.to_owned()), record.device_key())))
                .collect()
        });
        let holder = holders.get(&(product.to_owned(), secret_hash(token.secret().as_bytes()).to_string()));
        rules.admit_request(product, holder.map(DeviceKey::as_str), token)
    }

    fn choose(&self, files: &[HostedFile], name: Option<&str>) -> Option<HostedFile> {
        let named = files.iter().rev().filter(|file| name.is_none_or(|name| file.artifact().file_name() == name));
        let block_map = |file: &HostedFile| self.block_maps.get(&(file.bundle.body.product.clone(), name?.to_owned())).cloned();
        let own = named.min_by_key(|file| file.is_held).cloned();
        own.or_else(|| files.iter().find_map(|file| file.companion(name?))).or_else(|| files.iter().find_map(block_map))
    }
}

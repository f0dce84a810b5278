//! Plans the release of an imported version: a new draft, or a merge into an existing one. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_manifest::updaters::{self, FoundVersion};
use tidegate_model::{
    Artifact, Bundle, BundleId, BundleState, Catalog, Command, Delete, Document, Invalid, ObjectBody as _, ObjectRef, Release,
    ReleaseId, ReleaseSpec, Spec, Stored,
};
use tidegate_planning::release::{self, Target};

/// What the import does to a version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    Created,
    Merged,
    Unchanged,
    /// The release is published, and lacks files of the input.
    Blocked,
}

/// The release of a version after the import.
pub struct Planned {
    pub effect: Effect,
    pub release: ReleaseSpec,
    pub is_draft: bool,
    pub files: Vec<Artifact>,
    /// They belong in one log entry.
    pub commands: Vec<Command>,
}

/// Plans the versions of one product.
pub struct Planner<'c> {
    catalog: &'c Catalog,
    /// Whether new files for a version that is published get a new release.
    may_add_release: bool,
    /// Stored and planned bundles, which cohorts share.
    bundles: BTreeMap<BundleId, Bundle>,
    /// The default release IDs of the planned versions.
    seen: BTreeSet<ReleaseId>,
    pub warnings: Vec<String>,
}

impl<'c> Planner<'c> {
    pub fn new(catalog: &'c Catalog, may_add_release: bool) -> Self {
        let bundles = catalog.bundles().values().map(|stored| (stored.body.id.clone(), stored.body.clone())).collect();
        Self { catalog, may_add_release, bundles, seen: BTreeSet::new(), warnings: Vec::new() }
    }

    /// # Errors
    /// Why the version cannot be imported.
    pub fn plan(&mut self, target: &Target, found: &FoundVersion) -> anyhow::Result<Planned> {
        anyhow::ensure!(found.artifacts.iter().any(Artifact::is_installable), "it has no downloadable file");
        let bundle = release::bundle(target, &found.version, found.artifacts.clone(), None)?;
        let version = release::version(target.scheme, &found.version)?;
        let id = target.release_id(&version)?;
        anyhow::ensure!(self.seen.insert(id.clone()), "the input has version {version} twice for cohort {}", target.cohort);
        let recalled =
            self.bundles.values().find(|known| known.version == bundle.version && known.state == BundleState::Recalled);
        self.warnings.extend(recalled.map(|known| format!("bundle {} is recalled and stays so", known.id)));
        self.warnings.extend(self.reused_url(&bundle));
        let releases = self.catalog.releases().values().filter(|stored| stored.body.cohort == target.cohort);
        if let Some(stored) = releases.filter(|stored| stored.body.version == bundle.version).max_by_key(|stored| stored.created)
        {
            return self.merge(stored, found, bundle.id);
        }
        let release = ReleaseSpec {
            version_requirement: Some(format!("<{version}")),
            version: Some(version),
            ..ReleaseSpec::new(id, target.product.clone(), target.cohort.clone(), bundle.id.clone())
        };
        self.create(with_fields(release, found), bundle)
    }

    fn merge(&mut self, stored: &Stored<Release>, found: &FoundVersion, bundle_id: BundleId) -> anyhow::Result<Planned> {
        let (before, is_draft) = (stored.body.wanted(), !stored.body.linked);
        let old = self.bundles.get(&before.bundle).cloned().ok_or_else(|| anyhow::anyhow!("it was changed concurrently"))?;
        let files = updaters::merge(&old.artifacts, &found.artifacts).map_err(anyhow::Error::msg)?;
        let release = with_fields(before.clone(), found);
        if !found.notes.is_empty() && release.notes != found.notes {
            self.warnings.push(format!("{} keeps its notes, which differ from those of the input", release.id));
        }
        let kept = |effect, release, commands| Planned { effect, release, is_draft, files: old.artifacts.clone(), commands };
        if files == old.artifacts && release == before {
            return Ok(kept(Effect::Unchanged, before, Vec::new()));
        }
        if !is_draft && !self.may_add_release {
            if !found.artifacts.iter().all(|file| old.artifacts.iter().any(|known| is_same_download(known, file))) {
                return Ok(kept(Effect::Blocked, before, Vec::new()));
            }
            self.warnings
                .push(format!("{} is published with these files, and keeps its settings (see --new-release)", before.id));
            return Ok(kept(Effect::Unchanged, before, Vec::new()));
        }
        if is_draft && files == old.artifacts {
            let document = Document { spec: Spec::Release(Box::new(release.clone())), expected_version: Some(stored.version) };
            return Ok(kept(Effect::Merged, release, vec![Command::Apply(vec![document])]));
        }
        for file in old.artifacts.iter().filter(|file| !files.contains(file)) {
            self.warnings.push(format!("the input replaces {} ({}) of {}", file.file_name(), file.target(), release.id));
        }
        if !old.signatures.is_empty() {
            self.warnings.push(format!("the signatures of bundle {} do not cover the merged files and are not copied", old.id));
        }
        let bundle = Bundle { id: bundle_id, artifacts: files, signatures: Vec::new(), ..old };
        if is_draft {
            self.replace(stored, release, bundle)
        } else {
            self.create(ReleaseSpec { published_at: None, ..release }, bundle)
        }
    }

    fn create(&mut self, release: ReleaseSpec, bundle: Bundle) -> anyhow::Result<Planned> {
        let id = first_id(release.id.as_str(), ReleaseId::new, |id| !self.catalog.releases().contains_key(id))?;
        self.draft(ReleaseSpec { id, ..release }, bundle)
    }

    /// The bundle of a release is fixed, so the draft is deleted and created again with its settings and policy.
    fn replace(&mut self, stored: &Stored<Release>, release: ReleaseSpec, bundle: Bundle) -> anyhow::Result<Planned> {
        let policy = self.catalog.policies().get(&release.id).map(|policy| Spec::Policy(policy.body.wanted()));
        let delete = Delete { object: ObjectRef::Release(release.id.clone()), expected_version: Some(stored.version) };
        let mut planned = self.draft(release, bundle)?;
        planned.commands.insert(0, Command::Delete(delete));
        planned.commands.extend(policy.map(|spec| Command::Apply(vec![Document { spec, expected_version: None }])));
        Ok(Planned { effect: Effect::Merged, ..planned })
    }

    /// Uses an existing bundle if it has the same files.
    fn draft(&mut self, mut release: ReleaseSpec, mut bundle: Bundle) -> anyhow::Result<Planned> {
        let has_recalled = |known: &&Bundle| known.state == BundleState::Recalled && known.version == bundle.version;
        let mut recalled = self.bundles.values().filter(has_recalled).flat_map(|known| &known.artifacts);
        if let Some(file) = recalled.find(|old| bundle.artifacts.iter().any(|file| file.sha256 == old.sha256)) {
            anyhow::bail!("{} belongs to a recalled bundle", file.file_name());
        }
        bundle.state = BundleState::Ready;
        let is_same = |known: &Bundle| (&known.version, &known.artifacts) == (&bundle.version, &bundle.artifacts);
        bundle.id = first_id(bundle.id.as_str(), BundleId::new, |id| self.bundles.get(id).is_none_or(is_same))?;
        release.bundle = bundle.id.clone();
        let new = (!self.bundles.contains_key(&bundle.id)).then(|| Spec::Bundle(bundle.clone()));
        let specs = new.into_iter().chain([Spec::Release(Box::new(release.clone()))]);
        let commands = vec![Command::Apply(specs.map(|spec| Document { spec, expected_version: None }).collect())];
        let files = self.bundles.entry(bundle.id.clone()).or_insert(bundle).artifacts.clone();
        Ok(Planned { effect: Effect::Created, release, is_draft: true, files, commands })
    }

    /// Warns if another version expects different content at one of the bundle's URLs.
    fn reused_url(&self, bundle: &Bundle) -> Option<String> {
        self.bundles.values().filter(|other| other.version != bundle.version).find_map(|other| {
            let clashes = |file: &&Artifact| other.artifacts.iter().any(|old| old.url == file.url && old.sha256 != file.sha256);
            let url = bundle.artifacts.iter().find(clashes)?.url.as_ref()?;
            Some(format!("bundles {} and {} expect different files at {url}: downloads of one will fail", other.id, bundle.id))
        })
    }
}

/// An import adds to the fields of a release, and never undoes an edit.
fn with_fields(mut release: ReleaseSpec, found: &FoundVersion) -> ReleaseSpec {
    release.required |= found.is_required && !release.dead_end;
    if release.notes.is_empty() {
        release.notes.clone_from(&found.notes);
    }
    release
}

fn is_same_download(one: &Artifact, other: &Artifact) -> bool {
    one.sha256 == other.sha256 && one.url == other.url && one.target().fit(other.target()).is_some()
}

/// The first usable one of `ID`, `ID~2`, `ID~3` and so on.
fn first_id<T>(id: &str, parse: fn(&str) -> Result<T, Invalid>, is_usable: impl Fn(&T) -> bool) -> Result<T, Invalid> {
    let stem = id.split_once('~').map_or(id, |(stem, _)| stem);
    let candidates = std::iter::once(id.to_owned()).chain((2_u64..).map(|number| format!("{stem}~{number}")));
    candidates.map(|text| parse(&text)).find(|id| id.as_ref().map_or(true, &is_usable)).expect("few IDs are taken")
}

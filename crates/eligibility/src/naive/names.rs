//! Versions that the order of numbers does not place.

use tidegate_model::hardware::parameter;
use tidegate_model::version::bare;
use tidegate_model::{Bundle, Created, Release, Scheme, Stored};

use crate::naive::device::Device;
use crate::version::{is_plain, reported};

impl<'c> Device<'c> {
    fn is_natural(&self) -> bool {
        self.product.scheme() == Scheme::Natural
    }

    fn text(&self) -> Option<String> {
        reported(self.request.version).map(|text| text.replace(' ', "+"))
    }

    fn text_of(&self, release: &'c Release) -> Option<&'c str> {
        release.version.as_ref().or_else(|| self.known_bundle(&release.bundle)?.version.as_ref()).map(|text| bare(text.as_str()))
    }

    /// Whether the device says that it runs this release of another cohort.
    pub(crate) fn reports(&self, release: &'c Release) -> bool {
        let has = |text: Option<String>| text.is_some() && self.text_of(release).map(|own| own.replace(' ', "+")) == text;
        let of_bundle = || Some(bare(self.known_bundle(&release.bundle)?.version.as_ref()?.as_str()).replace(' ', "+"));
        match (self.request.release.filter(|id| tidegate_model::ReleaseId::is_valid(id)), &self.bundle) {
            (Some(id), _) => release.id.as_str() == id,
            (None, Some(id)) => release.bundle.as_str() == id && has(of_bundle()),
            (None, None) => self.product.version_identifies_release == Some(true) && has(self.text()),
        }
    }

    /// The only release that has the reported text as its version or build ID.
    pub(crate) fn named(&self) -> Option<&'c Stored<Release>> {
        let text = self.text()?;
        let is_it = |release: &&'c Stored<Release>| {
            let files = self.known_bundle(&release.body.bundle).into_iter().flat_map(|bundle| &bundle.artifacts);
            let mut builds = files.filter_map(|file| file.parameter(parameter::BUILD));
            builds.any(|build| bare(build).replace(' ', "+") == text)
                || self.is_natural() && !is_plain(&text) && self.text_of(&release.body) == Some(&text)
        };
        let found = Vec::from_iter(self.linked().into_iter().filter(is_it));
        found.first().copied().filter(|_| found.len() == 1)
    }

    /// The only release with the reported version, apart from build metadata.
    pub(crate) fn without_metadata(&self) -> Option<&'c Stored<Release>> {
        let version = Scheme::Natural.read(self.text().filter(|_| self.is_natural())?.split_once('+')?.0)?;
        let found = Vec::from_iter(self.linked().into_iter().filter(|it| self.version_of(&it.body).as_ref() == Some(&version)));
        found.first().copied().filter(|_| found.len() == 1)
    }

    fn first_bundle(&self, text: &str) -> Option<&'c Stored<Bundle>> {
        let own = self.catalog.bundles().values().map(|stored| &**stored).filter(|it| it.body.product == self.product.id);
        let same = own.filter(|it| it.body.version.as_ref().is_some_and(|version| bare(version.as_str()) == text));
        same.filter(|it| self.is_natural() && (it.body.artifacts.is_empty() || !is_plain(text))).min_by_key(|it| it.created)
    }

    /// The first release whose version was published after the reported one.
    pub(crate) fn published_after(&self) -> Option<&'c Stored<Release>> {
        let known = self.first_bundle(&self.text()?)?;
        if known.body.artifacts.is_empty() && self.catalog.releases().values().all(|it| it.body.bundle != known.body.id) {
            return self.first_release();
        }
        let published = |release: &'c Stored<Release>| {
            let first = self.text_of(&release.body).and_then(|text| self.first_bundle(text));
            first.or(self.catalog.bundles().get(&release.body.bundle).map(|stored| &**stored)).map(|bundle| bundle.created)
        };
        let later = self.linked().into_iter().filter(|release| published(release) > Some(known.created));
        later.min_by_key(|release| (published(release), release.created))
    }

    /// Where a device without software enters.
    pub(crate) fn entry_of_blank(&self) -> Option<&'c Stored<Release>> {
        self.first_release().filter(|_| self.is_natural() && self.text().as_deref() == Some("0"))
    }

    fn first_release(&self) -> Option<&'c Stored<Release>> {
        let all = self.linked();
        let starts = all.iter().filter(|it| all.iter().all(|other| other.body.next.as_ref() != Some(&it.body.id)));
        starts.min_by_key(|release| release.created).copied()
    }

    /// Whether it reports a version that has no place, and may be above any other.
    pub(crate) fn has_unclear_version(&self) -> bool {
        let entry = self.position().and_then(|(_, entry)| entry);
        let is_by_publication = entry.is_some() && entry.map(|it| it.created) == self.published_after().map(|it| it.created);
        self.reports_version() && self.version().is_none() && !is_by_publication
    }

    /// Whether an override to this bundle may be a downgrade.
    pub(crate) fn may_be_lower(&self, bundle: &'c Bundle) -> bool {
        let software = |bundle: &'c Bundle| -> Option<(&'c str, Created)> {
            Some((bundle.version.as_ref()?.as_str(), self.catalog.bundles().get(&bundle.id)?.created))
        };
        let runs = self.position().and_then(|(current, _)| self.known_bundle(&current?.body.bundle)).and_then(software);
        match (self.version_of_bundle(bundle), self.version(), runs.zip(software(bundle)).filter(|_| self.is_natural())) {
            (Some(to), Some(from), _) if to != from => to.is_below(&from),
            (_, _, Some((from, to))) => Scheme::Natural.precedes(to, from),
            (Some(_), from, None) => from.is_none() && self.has_unclear_version(),
            (None, from, None) => self.is_natural() && bundle.version.is_some() && (from.is_some() || self.has_unclear_version()),
        }
    }
}

//! A product owns a version scheme, its trust and its limits.

use std::collections::BTreeSet;

use crate::canonical::{Canonical, encode_fields, encode_leading, encode_variants};
use crate::ids::{AttestationKind, CohortId, ObjectRef, Principal, ProductId};
use crate::invalid::Invalid;
use crate::kind::{ObjectBody, ObjectSpec};
use crate::limits;
use crate::protocol::Protocol;
use crate::time::Span;
use crate::validate::FieldErrors;
use crate::version::{Scheme, VersionScheme};

/// Something that is released: an operating system, a firmware, an app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Product {
    /// Unique in the cluster.
    pub id: ProductId,
    /// How its releases and bundles write their versions. Fixed once the product has a release or bundle.
    pub version_scheme: VersionScheme,
    /// Whether devices without a record are served. Their reported attributes are trusted.
    pub allow_unregistered: bool,
    /// The cohort of devices that no rule assigns.
    pub default_cohort: Option<CohortId>,
    /// Tightest staleness that this product accepts; the node's own bound applies if it is tighter.
    pub max_staleness: Option<Span>,
    /// Attestations that a bundle needs before it can be published.
    pub required_attestations: BTreeSet<AttestationKind>,
    /// The check interval sent to devices.
    pub poll_interval: Option<Span>,
    /// Keys that may sign its bundles; if empty, no signature is required.
    pub trusted_keys: BTreeSet<String>,
    /// Whether a device may report its own ramp group (0 to 6).
    pub client_phased: bool,
    /// How recently a device must have been seen to count for a roster.
    pub active_window: Span,
    /// Backoff after repeated failures; absent: none.
    pub retry: Option<Retry>,
    /// Whether devices see negative decisions as `UP_TO_DATE`. Traces keep the real reason.
    pub flatten_reasons: bool,
    /// Whether a reported version places a device at the only release of its cohort with that version. Absent in a spec:
    /// unchanged, or true for a new product. Absent in a stored product: false, since it predates the field.
    pub version_identifies_release: Option<bool>,
    /// Enabled protocols of other updaters.
    pub protocols: BTreeSet<Protocol>,
    /// SHA-256 of a token shared by all its devices, in lower-case hex. If set, reports need a token.
    pub gateway_token_sha256: Option<String>,
    /// Who may check, report and download. Absent in a spec: unchanged, or private for a new product. Absent in a stored
    /// product: not chosen, since it predates the field. Such a product is served like a public one.
    pub access: Option<Access>,
}

/// Who may check, report and download.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Only clients with a device credential or a token.
    Private,
    /// Anybody.
    Public,
    /// Anybody, because of the setting of the node that created the product. In a spec, it applies only to a new product. It
    /// is not exported, so manifests from a trial cluster open nothing elsewhere.
    PublicByDefault,
}

impl Product {
    /// `active_window` when a manifest leaves it out.
    pub const ACTIVE_WINDOW_DEFAULT: Span = Span::from_days(30);

    /// A hawkBit client is told to sleep for at least this long, whatever the poll interval.
    pub const DDI_SLEEP_MIN: Span = Span::from_secs(30);

    /// The longest interval at which its devices are told to check, if it has a poll interval.
    #[must_use]
    pub fn check_interval(&self) -> Option<Span> {
        Some(self.poll_interval?.max(if self.protocols.contains(&Protocol::Ddi) { Self::DDI_SLEEP_MIN } else { Span::ZERO }))
    }

    /// Whether it serves only clients with a device credential or a token.
    #[must_use]
    pub fn is_private(&self) -> bool {
        self.access == Some(Access::Private)
    }

    /// The default cohort of a new product, which is created with it.
    pub const FIRST_COHORT: &'static str = "stable";

    /// A new product, as `deploy` and a manifest that names only its id create it.
    #[must_use]
    pub fn with_defaults(id: ProductId) -> Self {
        let default_cohort = Some(CohortId::new(Self::FIRST_COHORT).expect("it has only letters"));
        let mut product = Self { allow_unregistered: true, default_cohort, ..Self::new(id) };
        product.set_scheme(Scheme::Natural);
        product
    }

    /// A product with semantic versions, and with nothing turned on.
    #[must_use]
    pub fn new(id: ProductId) -> Self {
        Self {
            id,
            version_scheme: VersionScheme::SemVer,
            allow_unregistered: false,
            default_cohort: None,
            max_staleness: None,
            required_attestations: BTreeSet::new(),
            poll_interval: None,
            trusted_keys: BTreeSet::new(),
            client_phased: false,
            active_window: Self::ACTIVE_WINDOW_DEFAULT,
            retry: None,
            flatten_reasons: false,
            version_identifies_release: None,
            protocols: BTreeSet::new(),
            gateway_token_sha256: None,
            access: None,
        }
    }
}

/// Backoff for a device that keeps failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retry {
    /// Failed attempts allowed per release.
    pub limit: u32,
    /// How long its checks then return `HOLD_BACKOFF`.
    pub backoff: Span,
}

impl ObjectBody for Product {
    type Spec = Self;

    fn reference(&self) -> ObjectRef {
        ObjectRef::Product(self.id.clone())
    }

    fn owner(&self) -> Option<ObjectRef> {
        Some(self.reference())
    }

    fn uses(&self) -> Vec<ObjectRef> {
        self.default_cohort.iter().map(|cohort| ObjectRef::Cohort(self.id.clone(), cohort.clone())).collect()
    }

    fn wanted(&self) -> Self::Spec {
        // Only false is exported: true is the default for new products, and unset must stay unset.
        let version_identifies_release = self.version_identifies_release.filter(|identifies| !identifies);
        let access = self.access.filter(|access| *access != Access::PublicByDefault);
        Self { version_identifies_release, access, ..self.clone() }
    }
}

impl ObjectSpec for Product {
    type Body = Self;

    fn target(&self, _author: &Principal) -> ObjectRef {
        self.reference()
    }

    fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        if let Some(span) = self.max_staleness {
            errors.positive_span("max_staleness", span);
        }
        if let Some(span) = self.poll_interval {
            errors.positive_span("poll_interval", span);
        }
        errors.positive_span("active_window", self.active_window);
        errors.count("required_attestations", self.required_attestations.len(), 0, limits::TRUST_ITEMS_MAX);
        errors.count("trusted_keys", self.trusted_keys.len(), 0, limits::TRUST_ITEMS_MAX);
        errors.sha256("gateway_token_sha256", self.gateway_token_sha256.as_deref());
        self.trusted_keys.iter().for_each(|key| errors.name("trusted_keys", key));
        if let Some(retry) = self.retry {
            errors.rule(retry.limit >= 1, "retry.limit", retry.limit.to_string(), "must be at least 1");
            errors.positive_span("retry.backoff", retry.backoff);
        }
        errors.into_vec()
    }
}

impl Canonical for Product {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_leading! { self => out:
            id, version_scheme, allow_unregistered, default_cohort, max_staleness, required_attestations, poll_interval,
            trusted_keys, client_phased, active_window, retry;
            flatten_reasons, version_identifies_release, protocols, gateway_token_sha256, access
        }
        // A presence bitmap, because trailing optional fields would be ambiguous inside a document.
        let identifies = version_identifies_release.map_or(0, |identifies| 1 + u8::from(identifies));
        let protocols = (!protocols.is_empty()).then_some(protocols);
        let has_token = u8::from(gateway_token_sha256.is_some());
        let optional = u8::from(protocols.is_some()) << 1 | has_token << 2 | u8::from(access.is_some()) << 3;
        (u8::from(*flatten_reasons) | optional | identifies << 4).encode(out);
        protocols.iter().for_each(|protocols| protocols.encode(out));
        gateway_token_sha256.iter().for_each(|token| token.encode(out));
        access.iter().for_each(|access| access.encode(out));
    }
}

encode_fields! { Retry { limit, backoff } }
encode_variants! { Access { 1 Private, 2 Public, 3 PublicByDefault } }

//! The canonical encoding over which digests are computed. It is never decoded, and unrelated to storage and wire formats.
//!
//! Fields are in declaration order, integers big-endian, strings and lists length-prefixed, variants tagged, so equal bytes mean
//! equal objects. Each kind defines its encoding in its own file. A change needs a new schema number, which the whole cluster
//! adopts together.

use std::collections::{BTreeMap, BTreeSet};

use crate::attributes::Attributes;
use crate::digest::Digest;

/// Encodes struct fields in the given order. Omitting one is a compile error.
macro_rules! encode_fields {
    ($($name:ident { $($field:ident),* $(,)? })*) => {$(
        impl $crate::canonical::Canonical for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                let Self { $($field),* } = self;
                $($crate::canonical::Canonical::encode($field, out);)*
            }
        }
    )*};
}

/// Encodes a variant's tag and fields.
macro_rules! encode_variants {
    ($($name:ident { $($tag:literal $variant:ident $(($($item:ident),*))? $({$($field:ident),*})?),* $(,)? })*) => {$(
        impl $crate::canonical::Canonical for $name {
            fn encode(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($($item),*))? $({$($field),*})? => {
                        out.push($tag);
                        $($($crate::canonical::Canonical::encode($item, out);)*)?
                        $($($crate::canonical::Canonical::encode($field, out);)*)?
                    })*
                }
            }
        }
    )*};
}
/// Encodes the fields before the semicolon, and binds those after it for the caller to encode. Omitting one is a compile error.
macro_rules! encode_leading {
    ($value:expr => $out:ident: $($leading:ident),*; $($rest:ident),*) => {
        let Self { $($leading),*, $($rest),* } = $value;
        $($crate::canonical::Canonical::encode($leading, $out);)*
    };
}

pub(crate) use {encode_fields, encode_leading, encode_variants};

mod commands;
mod values;

/// Version of this encoding.
pub const SCHEMA: u32 = 1;

/// Something with a canonical encoding.
pub(crate) trait Canonical {
    fn encode(&self, out: &mut Vec<u8>);
}

/// Hashes a value, with `name` for domain separation.
pub(crate) fn hash(name: &str, value: &impl Canonical) -> Digest {
    let mut out = Vec::new();
    value.encode(&mut out);
    Digest::of(name, &out)
}

/// Packs up to eight flags into a byte, the first into bit 0.
pub(crate) fn bitmap(flags: &[bool]) -> u8 {
    flags.iter().enumerate().fold(0, |byte, (bit, is_set)| byte | u8::from(*is_set) << bit)
}

macro_rules! big_endian {
    ($($integer:ty)*) => {$(
        impl Canonical for $integer {
            fn encode(&self, out: &mut Vec<u8>) {
                out.extend(self.to_be_bytes());
            }
        }
    )*};
}

big_endian! { u8 u32 u64 i64 }

impl Canonical for bool {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }
}

fn length(len: usize, out: &mut Vec<u8>) {
    (len as u64).encode(out);
}

impl Canonical for str {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        out.extend(self.as_bytes());
    }
}

impl Canonical for String {
    fn encode(&self, out: &mut Vec<u8>) {
        self.as_str().encode(out);
    }
}

impl<T: Canonical + ?Sized> Canonical for &T {
    fn encode(&self, out: &mut Vec<u8>) {
        (**self).encode(out);
    }
}

impl<T: Canonical> Canonical for Option<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.is_some().encode(out);
        if let Some(value) = self {
            value.encode(out);
        }
    }
}

impl<T: Canonical> Canonical for Vec<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        self.iter().for_each(|item| item.encode(out));
    }
}

impl<T: Canonical> Canonical for BTreeSet<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        self.iter().for_each(|item| item.encode(out));
    }
}

impl<T: Canonical + Ord + Clone> Canonical for imbl::OrdSet<T> {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        self.iter().for_each(|item| item.encode(out));
    }
}

/// As a map of texts.
impl Canonical for Attributes {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        self.iter().for_each(|pair| pair.encode(out));
    }
}

impl<K: Canonical, V: Canonical> Canonical for BTreeMap<K, V> {
    fn encode(&self, out: &mut Vec<u8>) {
        length(self.len(), out);
        self.iter().for_each(|pair| pair.encode(out));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bundle::{Artifact, Digests};
    use crate::cohort::Cohort;
    use crate::controller_step::StepAction;
    use crate::default_policy::DefaultPolicy;
    use crate::evidence::{Evidence, Outcomes};
    use crate::gate::{Gate, SequentialTest};
    use crate::ids::{CohortId, ProductId, ReleaseId};
    use crate::policy::Policy;
    use crate::position::{Ppm, Salt};
    use crate::product::Product;
    use crate::time::Span;
    use crate::version::VersionScheme;

    /// Optional fields that were added later must not change the digests of stored objects.
    #[test]
    fn a_gate_without_later_flags_keeps_its_encoding() {
        let bytes = |allow_empty, fail_on_new_problem| {
            let mut out = Vec::new();
            Gate { allow_empty, fail_on_new_problem, ..Gate::default() }.encode(&mut out);
            out
        };
        // Bake, sample, three limits that are absent, approvals, and the flags.
        let first = |flags: u8| [&[0; 8 + 4 + 3 + 4][..], &[flags]].concat();
        assert_eq!((bytes(false, false), bytes(true, false)), (first(0), first(1)));
        assert_eq!((bytes(false, true), bytes(true, true)), (first(16), first(17)));
        let share = |ppm| Ppm::new(ppm).expect("a share");
        let test = SequentialTest { tolerate: share(10_000), stop: share(50_000) };
        let mut out = Vec::new();
        Gate { sequential_test: Some(test), ..Gate::default() }.encode(&mut out);
        assert_eq!(out, [&first(2)[..], &10_000_u32.to_be_bytes(), &50_000_u32.to_be_bytes()].concat());
    }

    #[test]
    fn a_product_without_later_fields_keeps_its_encoding() {
        let bytes = |flatten_reasons, version_identifies_release| {
            let product = Product {
                id: ProductId::new("os").expect("an id"),
                version_scheme: VersionScheme::SemVer,
                allow_unregistered: true,
                default_cohort: None,
                max_staleness: None,
                required_attestations: BTreeSet::new(),
                poll_interval: None,
                trusted_keys: BTreeSet::new(),
                client_phased: false,
                active_window: Span::ZERO,
                retry: None,
                flatten_reasons,
                version_identifies_release,
                protocols: BTreeSet::new(),
                gateway_token_sha256: None,
                access: None,
            };
            let mut out = Vec::new();
            product.encode(&mut out);
            out
        };
        // Id, scheme, one flag, two absent values, no attestation, no interval, no key, one flag, window, no retry, and the flags.
        let first =
            |flags: u8| [&[0, 0, 0, 0, 0, 0, 0, 2, b'o', b's', 1, 1, 0, 0][..], &[0; 8 + 1 + 8 + 1 + 8 + 1], &[flags]].concat();
        assert_eq!((bytes(false, None), bytes(true, None)), (first(0), first(1)));
        assert_eq!((bytes(false, Some(false)), bytes(true, Some(true))), (first(16), first(33)));
    }

    #[test]
    fn a_cohort_without_a_default_policy_keeps_its_encoding() {
        let bytes = |fixed_salt: Option<Salt>, policy: Option<&Policy>| {
            let default_policy = policy.map(|policy| DefaultPolicy {
                stages: policy.stages.clone(),
                on_gate_fail: policy.on_gate_fail,
                auto_complete: false,
                interactive_bypasses_phase: false,
                critical_ignores_domains: false,
            });
            let (id, product) = (CohortId::new("c").expect("an id"), ProductId::new("os").expect("an id"));
            let (rules, entry_release, follows) = (Vec::new(), None, None);
            let mut out = Vec::new();
            Cohort { id, product, rules, entry_release, follows, fixed_salt, default_policy }.encode(&mut out);
            out
        };
        let first = [&[0, 0, 0, 0, 0, 0, 0, 1, b'c', 0, 0, 0, 0, 0, 0, 0, 2, b'o', b's'][..], &[0; 8 + 1 + 1]].concat();
        let salt = Salt([7; 16]);
        assert_eq!(bytes(None, None), [&first[..], &[0]].concat());
        assert_eq!(bytes(Some(salt), None), [&first[..], &[1], &[7; 16]].concat());
        let policy = Policy::implicit(ReleaseId::new("r").expect("an id"));
        let both = bytes(Some(salt), Some(&policy));
        assert_eq!((both[first.len()], &both[first.len() + 1..][..16]), (3, &[7; 16][..]));
        assert_eq!(bytes(None, Some(&policy))[first.len()], 2);
    }

    #[test]
    fn an_artifact_without_later_fields_keeps_its_encoding() {
        let bytes = |url: Option<&str>, sha1: Option<&str>| {
            let text = |text: &str| text.to_owned();
            let digests = Digests { sha1: sha1.map(text), ..Digests::default() };
            let (name, sha256) = (text("a"), text("b"));
            let mut out = Vec::new();
            Artifact { name, size: 1, sha256, base_sha256: None, url: url.map(text), digests, signature: None, platform: None }
                .encode(&mut out);
            out
        };
        let one = |letter: u8| [0, 0, 0, 0, 0, 0, 0, 1, letter];
        let first = [&one(b'a')[..], &[0, 0, 0, 0, 0, 0, 0, 1], &one(b'b'), &[0]].concat();
        assert_eq!(bytes(None, None), [&first[..], &[0]].concat());
        assert_eq!(bytes(Some("u"), None), [&first[..], &[1], &one(b'u')].concat());
        assert_eq!(bytes(Some("u"), Some("s")), [&first[..], &[5], &one(b'u'), &one(b's')].concat());
    }

    #[test]
    fn evidence_is_written_only_if_there_is_any() {
        let bytes = |evidence| {
            let mut out = Vec::new();
            StepAction::Fail { domain: None, reason: "x".to_owned(), evidence }.encode(&mut out);
            out
        };
        let first = [6, 0, 0, 0, 0, 0, 0, 0, 0, 1, b'x'];
        assert_eq!(bytes(Evidence::default()), first);
        let stage = Outcomes { attempted: 1, ..Outcomes::default() };
        let later = bytes(Evidence { stage, ..Evidence::default() });
        assert_eq!((&later[..11], later[11], later.len()), (&first[..], 255, 12 + 6 * 8 + 8));
    }

    #[test]
    fn neighbouring_texts_do_not_run_together() {
        let bytes = |parts: [&str; 2]| {
            let mut out = Vec::new();
            parts.iter().for_each(|part| part.encode(&mut out));
            out
        };
        assert_ne!(bytes(["ab", "c"]), bytes(["a", "bc"]));
    }
}

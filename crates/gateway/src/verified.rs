//! Verifies device credentials, and remembers valid signatures: one costs several times as much as a check.
//!
//! The cache holds 64 bits of a keyed hash of credential and issuer. Claims and revocations are checked on every request, so nothing
//! in it can become outdated. It is allocated at the first credential.

use std::hash::{BuildHasher as _, Hasher as _, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use siphasher::sip128::{Hasher128 as _, SipHasher13};
use tidegate_model::{ProductTrust, Timestamp};
use tidegate_signing::{Credential, Unproven};

/// With eight entries each: 32 MiB for 4 million credentials. Beyond about 2 million, some are verified again.
const BUCKETS: usize = 1 << 19;

/// One cache line.
#[derive(Default)]
#[repr(align(64))]
struct Bucket([AtomicU64; 8]);

static CACHE: LazyLock<(SipHasher13, Vec<Bucket>)> = LazyLock::new(|| {
    let keys = RandomState::new();
    (
        SipHasher13::new_with_keys(keys.hash_one(0), keys.hash_one(1)),
        std::iter::repeat_with(Bucket::default).take(BUCKETS).collect(),
    )
});

/// Whether `secret` is a valid credential of the product, and of the device if one is named.
pub(crate) fn credential(
    trust: &ProductTrust,
    product: &str,
    device: Option<&str>,
    secret: &str,
    now: Timestamp,
) -> Result<(), Unproven> {
    let credential = Credential::parse(secret)?;
    let issuer = credential.issuer(trust, product, device, now)?;
    let (mut hasher, buckets) = (CACHE.0, &CACHE.1);
    hasher.write(&issuer.0);
    hasher.write(secret.as_bytes());
    let (place, tag) = hasher.finish128().as_u64();
    // Zero marks a free entry.
    let (Bucket(entries), tag) = (&buckets[place as usize % BUCKETS], tag | 1);
    let find = |wanted| entries.iter().find(|entry| entry.load(Ordering::Relaxed) == wanted);
    if find(tag).is_none() {
        credential.is_signed_by(issuer).then_some(()).ok_or(Unproven::BadSignature)?;
        find(0).unwrap_or(&entries[(place >> 61) as usize]).store(tag, Ordering::Relaxed);
    }
    Ok(())
}

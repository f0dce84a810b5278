//! One name for a person or pipeline across its tokens.
//!
//! From cluster version 8, the token of a login is named `IDENTITY~SUFFIX`. So a record can name the identity after the token is gone.

use crate::{Digest, Owner, Principal};

const LOGIN_PREFIX: &str = "login:";
const SUFFIX_CHARS: usize = 10;
const SUBJECT_CHARS_MAX: usize = 64;

/// The attribute in which a check names the device's current boot. It reveals clones, and is not stored.
pub const BOOT_ATTRIBUTE: &str = "tidegate.boot_id";
/// The attribute in which a node records the batch of a device's verified credential.
pub const BATCH_ATTRIBUTE: &str = "tidegate.batch";
/// Likewise its issuer: the first 12 hex digits of the key, or `token` for the device's own short token.
pub const ISSUER_ATTRIBUTE: &str = "tidegate.issuer";

/// The identity of an owner: its name if that is an id, or else a readable part of it and a hash.
#[must_use]
pub fn of_owner(owner: &Owner) -> Principal {
    Principal::new(&owner.name).unwrap_or_else(|_| {
        let subject = owner.name.split_once('#').map_or(&*owner.name, |(_, subject)| subject);
        let hash = Digest::of("owner", owner.name.as_bytes()).to_string();
        Principal::new(&format!("{LOGIN_PREFIX}{}:{hash:.SUFFIX_CHARS$}", readable(subject))).expect("these are id characters")
    })
}

/// The name of the token that the JWT with this digest gets.
#[must_use]
pub fn login_token(owner: &Owner, jwt: &Digest) -> Principal {
    Principal::new(&format!("{}~{:.SUFFIX_CHARS$}", of_owner(owner), jwt.to_string())).expect("these are id characters")
}

/// The name under which a token's writes are recorded: the identity for a login, and else the token's own name.
#[must_use]
pub fn author(token: &Principal) -> Principal {
    let parts = token.as_str().starts_with(LOGIN_PREFIX).then(|| token.as_str().rsplit_once('~')).flatten();
    let identity = parts.filter(|(_, suffix)| suffix.len() == SUFFIX_CHARS).and_then(|(name, _)| Principal::new(name).ok());
    identity.unwrap_or_else(|| token.clone())
}

fn readable(subject: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() || "._@:".contains(letter) { letter } else { '-' };
    subject.chars().take(SUBJECT_CHARS_MAX).map(plain).collect()
}

//! Browser sessions, which no node stores.
//!
//! A session is its token and an expiry, encrypted with a key that is derived from the token's replicated hash. So every node can open
//! it, revoking the token ends it, and it does not reveal the token. The hash alone, as in a backup, is not enough to forge one.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use tidegate_machine::State;
use tidegate_model::{Digest, Timestamp};
use tidegate_platform::Random;
use tidegate_replica::{RequestError, Result, Unauthenticated};

use crate::caller::Caller;
use crate::limits::SESSION_LIFETIME;

const UNKNOWN: RequestError = RequestError::Unauthenticated(Unauthenticated::Unknown);

pub(crate) fn seal(state: &State, token: &str, now: Timestamp, random: &dyn Random) -> Result<String> {
    let authorization = format!("Bearer {token}");
    let caller = Caller::identify(state, Some(authorization.as_bytes()), now)?;
    encrypt(state, caller.principal.as_str(), &authorization, now.plus(SESSION_LIFETIME), random).ok_or(UNKNOWN)
}

pub(crate) fn open(state: &State, session: &str, now: Timestamp) -> Result<Caller> {
    let (_, authorization) = decrypt(state, session).filter(|(expires_at, _)| now < *expires_at).ok_or(UNKNOWN)?;
    Caller::identify(state, Some(&authorization), now)
}

fn key(state: &State, name: &str) -> Option<LessSafeKey> {
    let key = Digest::of("session", &state.tokens().get(name)?.hash.0);
    UnboundKey::new(&CHACHA20_POLY1305, &key.0).ok().map(LessSafeKey::new)
}

fn encrypt(state: &State, name: &str, authorization: &str, expires_at: Timestamp, random: &dyn Random) -> Option<String> {
    let (mut nonce, mut text) = ([0; NONCE_LEN], [&expires_at.as_millis().to_be_bytes(), authorization.as_bytes()].concat());
    random.fill(&mut nonce);
    key(state, name)?.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text).ok()?;
    Some(format!("{name}.{}", URL_SAFE_NO_PAD.encode([&nonce, &text[..]].concat())))
}

fn decrypt(state: &State, session: &str) -> Option<(Timestamp, Vec<u8>)> {
    let (name, sealed) = session.rsplit_once('.')?;
    let mut sealed = URL_SAFE_NO_PAD.decode(sealed).ok()?;
    let (nonce, text) = sealed.split_first_chunk_mut()?;
    let text = key(state, name)?.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), text).ok()?;
    let (expires_at, authorization) = text.split_first_chunk()?;
    Some((Timestamp::from_millis(i64::from_be_bytes(*expires_at)), authorization.to_vec()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use sha2::{Digest as _, Sha256};
    use tidegate_machine::Genesis;
    use tidegate_model::{Command, Entry, Principal, RequestId, Role, Seed, TokenChange};
    use tidegate_platform::Platform;

    use super::*;

    #[test]
    fn a_session_expires_and_cannot_be_forged_from_the_stored_hash() {
        let mut state = State::new(Genesis { version_base: 0, epoch: 1, bare_signatures: false });
        let (now, random, name) = (Timestamp::from_secs(1), Platform::system().random, |name| Principal::new(name).unwrap());
        let command = Command::Token(TokenChange {
            name: name("ops"),
            grant: Some((Digest(Sha256::digest("secret").into()), Role::Admin)),
        });
        let request_id = RequestId::new("r").unwrap();
        let entry =
            Entry { proposed_at: now, principal: name("anonymous"), auth_epoch: 0, request_id, seed: Seed([0; 32]), command };
        tidegate_machine::apply(&mut state, 1, &entry).result.unwrap();

        let (session, end) = (seal(&state, "secret", now, &*random).unwrap(), now.plus(SESSION_LIFETIME));
        assert_eq!(open(&state, &session, now).unwrap().principal, name("ops"));
        assert!(open(&state, &session, end).is_err());
        assert!((0..session.len()).all(|length| open(&state, &session[..length], now).is_err()));
        assert!(open(&state, &encrypt(&state, "ops", "Bearer guess", end, &*random).unwrap(), now).is_err());
    }
}

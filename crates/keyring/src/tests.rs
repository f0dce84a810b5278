//! Merging, sealing, and the frozen samples. `tests/cluster` verifies the certificates with real TLS.
#![allow(clippy::unwrap_used, reason = "tests")]

use tidegate_model::{Digest, Span, Timestamp};

use crate::{AdminRequest, Error, Keyring, Root, ServerKey, Usage, is_valid_name};

const NOW: Timestamp = Timestamp::from_secs(1_800_000_000);

fn rotated(keyring: &Keyring, seed: u8) -> Keyring {
    let mut next = keyring.clone();
    next.rotate(Root::Trusted, NOW, |bytes| bytes.fill(seed)).unwrap();
    next
}

#[test]
fn concurrent_rotations_converge_and_the_old_ca_is_trusted_until_all_have_the_new_one() {
    let first = Keyring::generate(NOW, |bytes| bytes.fill(1)).unwrap();
    let (mut one, mut other) = (rotated(&first, 2), rotated(&first, 3));
    let copy = one.clone();
    one.merge(other.clone());
    other.merge(copy);
    other.merge(first.clone());
    assert_eq!((one.digest(), one.generation(), one.signing_keys().count()), (other.digest(), 2, 3));
    assert!(one.is_rotating() && one.peer_cas().contains(&first.peer_cas()));
    one.trust_from(2);
    other.merge(one);
    assert!(!other.is_rotating() && !other.peer_cas().contains(&first.peer_cas()));
    assert_eq!(other.peer_cas().matches("BEGIN CERTIFICATE").count(), 2);
}

#[test]
fn the_root_outlasts_rotations_unless_it_is_compromised_or_about_to_expire() {
    let key = ServerKey::generate().unwrap();
    let root = |keyring: &Keyring| keyring.authority().unwrap().certificate.clone();
    let chain = |keyring: &Keyring| {
        let issued = keyring.issue(&key.public, &["a".to_owned()], Usage::Node, NOW).unwrap();
        issued.split_once("-----END CERTIFICATE-----\n").unwrap().1.to_owned()
    };
    let rotated_in_format_1 = Keyring::from_json(include_bytes!("../../../tests/compat/keyring-1.json")).unwrap();
    for first in [Keyring::generate(NOW, |bytes| bytes.fill(1)).unwrap(), rotated_in_format_1] {
        let mut later = (2..12).fold(first.clone(), |keyring, seed| rotated(&keyring, seed));
        later.merge(first.clone());
        assert_eq!((root(&later), chain(&later)), (root(&first), chain(&first)));
        for (verdict, at) in [(Root::Compromised, NOW), (Root::Trusted, NOW.plus(Span::from_days(19 * 365)))] {
            let mut next = later.clone();
            next.rotate(verdict, at, |bytes| bytes.fill(0)).unwrap();
            assert!(root(&next) != root(&first) && chain(&next).ends_with(&root(&next)));
        }
    }
}

#[test]
fn the_frozen_samples_are_read() {
    let json = include_str!("../../../tests/compat/keyring-1.json");
    let keyring = Keyring::from_json(json.as_bytes()).unwrap();
    assert_eq!((keyring.to_json().as_str(), keyring.generation(), keyring.signing_keys().count()), (json, 2, 2));
    let key: crate::RecoveryKey = format!(" {}\r\n", keyring.recovery_key().unwrap()).parse().unwrap();
    let sealed = include_bytes!("../../../tests/compat/sealed-keys-1.bin");
    assert_eq!(Keyring::from_json(&key.open(sealed).unwrap()).unwrap().digest(), keyring.digest());
    assert!((0..sealed.len()).step_by(7).all(|length| matches!(key.open(&sealed[..length]), Err(Error::Sealed))));
    assert!(!String::from_utf8_lossy(&key.seal(keyring.to_json(), |nonce| nonce.fill(1))).contains("PRIVATE"));
    let later = json.replace("\"format\": 1", "\"format\": 3");
    assert!(matches!(Keyring::from_json(later.as_bytes()), Err(Error::Format(3))));
    let json = include_str!("../../../tests/compat/keyring-2.json");
    let keyring = Keyring::from_json(json.as_bytes()).unwrap();
    assert_eq!((keyring.to_json().as_str(), keyring.generation(), keyring.ca_certificates().count()), (json, 3, 2));

    let request = AdminRequest::from_json(include_bytes!("../../../tests/compat/admin-request-1.json")).unwrap();
    assert_eq!(request, AdminRequest::new("alice", Digest([7; 32]), NOW));
    assert_eq!([NOW, NOW.plus(AdminRequest::LIFETIME)].map(|at| request.hash(at)), [Some(Digest([7; 32])), None]);
}

#[test]
fn names_are_addresses_or_dns_names() {
    assert!(["10.0.0.1", "::1", "node-1", "updates.example.com"].into_iter().all(is_valid_name));
    assert!(!["", "*.example.com", "a:7500", "https://a", "10.0.0", "a..b", "a,b"].into_iter().any(is_valid_name));
}

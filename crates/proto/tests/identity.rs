//! The names of logins, which records store.

use tidegate_model::identity::{author, login_token};
use tidegate_model::{Digest, Owner};

#[test]
fn logins_of_one_subject_have_one_author_and_other_providers_have_another() {
    let token = |issuer: &str, jwt: u8| {
        let owner = Owner { name: format!("{issuer}#dana ö~x"), is_person: true };
        login_token(&owner, &Digest([jwt; 32]))
    };
    let [morning, noon, other] = [("https://a", 1), ("https://a", 2), ("https://b", 1)].map(|(at, jwt)| token(at, jwt));
    assert_ne!(morning, noon);
    assert_eq!(author(&morning), author(&noon));
    assert_ne!(author(&morning), author(&other));
    let old = tidegate_model::Principal::new("login:dana---x:0101010101").unwrap();
    assert_eq!(author(&old), old, "as stored below cluster version 8");
}

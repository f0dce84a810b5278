//! The limits of an API token, and the rules that turn a login into one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::canonical::encode_fields;
use crate::limits::{SCOPE_PRODUCTS_MAX, TRUST_ITEMS_MAX};
use crate::role::Role;
use crate::validate::FieldErrors;
use crate::{Digest, Invalid, Principal, ProductId, Span, Timestamp};

const LOGIN_LIFETIME_MAX: Span = Span::from_days(1);
/// Claims that the provider assigns. Without one, a rule would match strangers on a public provider.
const IDENTIFYING_CLAIMS: [&str; 7] =
    ["sub", "groups", "roles", "repository_id", "repository_owner_id", "project_id", "namespace_id"];

/// Who holds a token. In a review, all tokens of one name count as one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// Any name; `ISSUER#SUBJECT` after a login.
    pub name: String,
    /// Only people approve changes.
    pub is_person: bool,
}

/// What limits a token besides its role. The default has no limits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenTerms {
    /// The products that it may read and change; empty for all, and for the cluster itself.
    pub products: BTreeSet<ProductId>,
    /// Its holder. A token without one counts as a machine of its own.
    pub owner: Option<Owner>,
    /// When it stops working.
    pub expires_at: Option<Timestamp>,
    /// Turns the role `read` into the role `edge`. A new variant of [`Role`] would break released programs.
    pub is_edge: bool,
    /// The login rule that issued it.
    pub rule: Option<Principal>,
}

impl TokenTerms {
    /// Whether the scope has a product; `None` stands for the cluster.
    #[must_use]
    pub fn covers(&self, product: Option<&str>) -> bool {
        self.products.is_empty() || product.is_some_and(|product| self.products.contains(product))
    }

    /// The expiry, if it has passed.
    #[must_use]
    pub fn expired_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.expires_at.filter(|at| *at <= now)
    }

    /// Why a token with this scope was refused.
    #[must_use]
    pub fn out_of_scope(&self, name: &Principal) -> String {
        format!("token {name} is limited to {}; this needs a token for another product or for the whole cluster", self.scope())
    }

    /// The products, for people.
    #[must_use]
    pub fn scope(&self) -> String {
        scope(&self.products)
    }

    /// The role as users write it.
    #[must_use]
    pub fn role_name(&self, role: Role) -> &'static str {
        if self.is_edge { "edge" } else { role.as_str() }
    }
}

fn scope(products: &BTreeSet<ProductId>) -> String {
    if products.is_empty() {
        "all products".to_owned()
    } else {
        Vec::from_iter(products.iter().map(ProductId::as_str)).join(", ")
    }
}

/// Creates or changes a token with its terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenGrant {
    /// Its name.
    pub name: Principal,
    /// SHA-256 of the secret; `None` keeps that of an existing token.
    pub hash: Option<Digest>,
    /// Its role.
    pub role: Role,
    /// They replace the current ones.
    pub terms: TokenTerms,
}

impl TokenGrant {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let (mut errors, Self { role, terms, .. }) = (FieldErrors::default(), self);
        errors.count("products", terms.products.len(), 0, SCOPE_PRODUCTS_MAX);
        errors.instant("expires_at", terms.expires_at);
        terms.owner.iter().for_each(|owner| errors.name("owner", &owner.name));
        errors.rule(!terms.is_edge || *role == Role::Read, "role", role.as_str(), "must be read for an edge");
        errors.rule(terms.rule.is_none(), "rule", "", "is set only by a login");
        errors.rule(
            *role != Role::Backup || terms.covers(None),
            "products",
            terms.scope(),
            "must be empty: a backup has all products",
        );
        errors.into_vec()
    }
}

/// Grants a token to the holders of certain JWTs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginRule {
    /// Unique among rules.
    pub name: Principal,
    /// The claim `iss`.
    pub issuer: String,
    /// A value of the claim `aud`.
    pub audience: String,
    /// Each claim must have this value, or be a list that contains it.
    pub claims: BTreeMap<String, String>,
    /// The role of its tokens.
    pub role: Role,
    /// Their scope.
    pub products: BTreeSet<ProductId>,
    /// Whether their owners are people.
    pub is_person: bool,
    /// How long they last.
    pub lifetime: Span,
}

impl LoginRule {
    /// Returns all field errors.
    #[must_use]
    pub fn validate(&self) -> Vec<Invalid> {
        let mut errors = FieldErrors::default();
        errors.name("issuer", &self.issuer);
        errors.name("audience", &self.audience);
        errors.count("claims", self.claims.len(), 0, TRUST_ITEMS_MAX);
        self.claims.iter().flat_map(|(name, value)| [name, value]).for_each(|text| errors.name("claims", text));
        let identifies = IDENTIFYING_CLAIMS.iter().any(|claim| self.claims.contains_key(*claim));
        let names = Vec::from_iter(self.claims.keys().map(String::as_str)).join(", ");
        errors.rule(identifies, "claims", names, format!("must include one of {}", IDENTIFYING_CLAIMS.join(", ")));
        errors.count("products", self.products.len(), 0, SCOPE_PRODUCTS_MAX);
        errors.rule(self.role != Role::Backup, "role", self.role.as_str(), "must be read, operate or admin");
        let is_short = Span::ZERO < self.lifetime && self.lifetime <= LOGIN_LIFETIME_MAX;
        errors.rule(is_short, "lifetime", self.lifetime.to_string(), format!("must be above 0 and at most {LOGIN_LIFETIME_MAX}"));
        errors.into_vec()
    }
}

/// A JWT that a node has verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// The rule that it matches, which must still be in force.
    pub rule: LoginRule,
    /// The name of the new token.
    pub name: Principal,
    /// SHA-256 of its secret.
    pub hash: Digest,
    /// The claim `sub`.
    pub subject: String,
    /// Identifies the JWT, which works once.
    pub jwt: Digest,
    /// From when no node accepts the JWT.
    pub jwt_expires_at: Timestamp,
}

impl Login {
    /// The owner of the new token.
    #[must_use]
    pub fn owner(&self) -> Owner {
        Owner { name: format!("{}#{}", self.rule.issuer, self.subject), is_person: self.rule.is_person }
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.is_person { "person" } else { "machine" }, self.name)
    }
}

impl fmt::Display for TokenGrant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, role, terms, .. } = self;
        write!(f, "{name} (role {} on {}", terms.role_name(*role), terms.scope())?;
        terms.owner.iter().try_for_each(|owner| write!(f, "; {owner}"))?;
        terms.expires_at.iter().try_for_each(|at| write!(f, "; until {at}"))?;
        f.write_str(")")
    }
}

impl fmt::Display for LoginRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, issuer, audience, role, lifetime, .. } = self;
        let owners = if self.is_person { "people" } else { "machines" };
        write!(
            f,
            "{name} (role {} on {} for {lifetime}; {owners} with iss={issuer} aud={audience}",
            role.as_str(),
            scope(&self.products)
        )?;
        self.claims.iter().try_for_each(|(claim, value)| write!(f, " {claim}={value}"))?;
        f.write_str(")")
    }
}

encode_fields! {
    Owner { name, is_person }
    TokenTerms { products, owner, expires_at, is_edge, rule }
    TokenGrant { name, hash, role, terms }
    LoginRule { name, issuer, audience, claims, role, products, is_person, lifetime }
    Login { rule, name, hash, subject, jwt, jwt_expires_at }
}

//! What expires, with the command that renews it. The certificates of listeners belong to the checks of each node.

use tidegate_model::{Span, Timestamp, TokenTerms, TrustTable};

use super::{Finding, Severity};

const CA_NOTICE: Span = Span::from_days(365);
const NOTICE: Span = Span::from_days(30);
/// A timestamp lasts 7 days, and is renewed after one.
const TIMESTAMP_NOTICE: Span = Span::from_days(5);
/// Findings for what is due, and again for what is not. The rest is counted.
const LISTED_MAX: usize = 20;

struct Expiry {
    about: String,
    at: Timestamp,
    notice: Span,
    /// Its severity once it has expired.
    expired: Severity,
    consequence: &'static str,
    renewal: String,
}

/// One finding for the cluster's CA, each API token that no login has issued, and each product's metadata and enrolment tokens.
pub fn of_expiries(ca: Option<Timestamp>, tokens: &[(String, TokenTerms)], table: &TrustTable, now: Timestamp) -> Vec<Finding> {
    let warning = |about, at, renewal| Expiry { about, at, notice: NOTICE, expired: Severity::Warning, consequence: "", renewal };
    let mut all = Vec::from_iter(ca.map(|at| Expiry {
        notice: CA_NOTICE,
        expired: Severity::Problem,
        ..warning("CA".to_owned(), at, "tidegate cluster rotate-keys".to_owned())
    }));
    for (name, terms) in tokens.iter().filter(|(_, terms)| terms.rule.is_none()) {
        let removal = terms.expired_at(now).map(|_| format!(", or: tidegate cluster token revoke {name}")).unwrap_or_default();
        let renewal = format!("tidegate cluster token update {name} --expires 365d{removal}");
        all.extend(terms.expires_at.map(|at| warning(format!("token {name}"), at, renewal)));
    }
    for (product, trust) in table {
        for (role, at) in trust.repository.iter().flat_map(|repository| repository.expiries()) {
            let command = |verb| format!("tidegate trust {verb} --product {product} --keys DIR");
            let (notice, renewal) = match role {
                "root" => (NOTICE, command("rotate")),
                "targets" => (NOTICE, command("renew")),
                _ => (TIMESTAMP_NOTICE, format!("the leader renews it daily; if it cannot: {}", command("rotate"))),
            };
            let (expired, consequence) = (Severity::Problem, "; after that, agents install nothing");
            all.push(Expiry { about: format!("{role}.json of {product}"), at, notice, expired, consequence, renewal });
        }
        // They are meant to end, so they never warn.
        for token in trust.enrolments.iter().filter(|token| token.expires_at > now) {
            let (batch, count) = (&token.batch, token.count);
            let renewal =
                format!("tidegate credential enrol --product {product} --batch {batch} --count {count} --secret-file FILE");
            all.push(Expiry {
                notice: Span::ZERO,
                ..warning(format!("enrolment {batch} of {product}"), token.expires_at, renewal)
            });
        }
    }
    all.sort_by_key(|expiry| expiry.at);
    let (due, later): (Vec<_>, Vec<_>) =
        all.into_iter().map(|expiry| finding(expiry, now)).partition(|it| it.severity > Severity::Ok);
    [abridged(due), abridged(later)].concat()
}

fn finding(Expiry { about, at, notice, expired, consequence, renewal }: Expiry, now: Timestamp) -> Finding {
    let at = Timestamp::from_secs(at.as_millis().div_euclid(1_000));
    let (severity, found) = match at {
        _ if at <= now => (expired, format!("expired at {at}{consequence}")),
        _ if at < now.plus(notice) => (Severity::Warning, format!("expires at {at}{consequence}")),
        _ => (Severity::Ok, format!("valid until {at}")),
    };
    Finding { severity, about, found, advice: renewal }
}

fn abridged(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    let rest = findings.split_off(findings.len().min(LISTED_MAX));
    findings.extend(rest.first().map(|first| Finding {
        severity: first.severity,
        about: "expiry".to_owned(),
        found: format!("{} more follow these", rest.len()),
        advice: "tidegate cluster token list; tidegate trust status".to_owned(),
    }));
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_due_comes_first_and_a_long_list_is_counted() {
        let now = Timestamp::from_secs(1_800_000_000);
        let token =
            |days| (format!("t{days}"), TokenTerms { expires_at: Some(now.plus(Span::from_days(days))), ..Default::default() });
        let findings = of_expiries(Some(now), &Vec::from_iter((29..60).map(token)), &TrustTable::new(), now);
        let row = |index: usize| (findings[index].severity, &*findings[index].about, &*findings[index].advice);
        assert_eq!(row(0), (Severity::Problem, "CA", "tidegate cluster rotate-keys"));
        assert_eq!(row(1), (Severity::Warning, "token t29", "tidegate cluster token update t29 --expires 365d"));
        assert_eq!((row(2).0, findings.len(), &*findings[22].found), (Severity::Ok, 23, "10 more follow these"));
    }
}

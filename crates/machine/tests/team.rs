//! A state with tokens: the admins `alice` and `bob`, Alice's second token `alice-2`, and the pipeline `ci`.

use tidegate_machine::settings::CLUSTER_VERSION_MAX;
use tidegate_machine::{Applied, Code, State, apply};
use tidegate_model::{Command, Digest, Owner, ProductChange, Role, TokenGrant, TokenTerms, TrustChange};

use crate::world::{Move, START, entry, log, os, principal, run};

pub struct Team {
    pub state: State,
    /// The time of the next entry.
    pub secs: i64,
}

pub fn grant(name: &str, role: Role, terms: TokenTerms) -> TrustChange {
    TrustChange::Token(TokenGrant { name: principal(name), hash: Some(Digest::of("secret", name.as_bytes())), role, terms })
}

pub fn person(name: &str) -> TokenTerms {
    TokenTerms { owner: Some(Owner { name: name.to_owned(), is_person: true }), ..TokenTerms::default() }
}

pub fn guard(change: ProductChange) -> TrustChange {
    TrustChange::Product { product: os(), change }
}

impl Team {
    pub fn after(mut history: Vec<Move>) -> Self {
        history.retain(|step| !step.command.parts().iter().any(|part| matches!(part, Command::Token(_))));
        let state = run(&log(&history)).0.at_cluster_version(CLUSTER_VERSION_MAX);
        let mut team = Self { secs: state.log_time().as_millis() / 1_000 - START, state };
        for (name, owner) in [("alice", "alice"), ("alice-2", "alice"), ("bob", "bob")] {
            team.send("alice", grant(name, Role::Admin, person(owner))).unwrap();
        }
        team.send("alice", grant("ci", Role::Operate, TokenTerms::default())).unwrap();
        team
    }

    pub fn under_review(history: Vec<Move>) -> Self {
        let mut team = Self::after(history);
        let approval = team.propose("alice", guard(ProductChange::Review(true)));
        team.send("bob", approval).unwrap();
        team
    }

    pub fn send(&mut self, who: &str, command: impl Into<Command>) -> Result<(), Code> {
        self.apply(who, command).result.map(drop).map_err(|rejection| rejection.code)
    }

    pub fn apply(&mut self, who: &str, command: impl Into<Command>) -> Applied {
        let index = self.state.applied_index() + 1;
        let entry = entry(index, self.secs, who, &format!("q{index}"), command.into());
        apply(&mut self.state, index, &entry)
    }

    /// Returns the command that approves it.
    #[track_caller]
    pub fn propose(&mut self, who: &str, command: impl Into<Command>) -> TrustChange {
        assert_eq!(self.send(who, command), Err(Code::ReviewRequired));
        TrustChange::Approve(*self.state.trust().proposals.keys().next_back().unwrap())
    }
}

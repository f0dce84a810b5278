//! The order of a plan's commands.

use tidegate_model::{Command, Document};

/// The commands of one or more plans, in the order in which they run.
#[derive(Default)]
pub(crate) struct Commands {
    pub completions: Vec<Command>,
    pub documents: Vec<Document>,
    pub publications: Vec<Command>,
}

impl Commands {
    /// Adds the commands of a plan: those before its apply are completions, those after it publications.
    pub fn add(&mut self, commands: Vec<Command>) {
        let mut is_applied = false;
        for command in commands {
            match command {
                Command::Apply(documents) => {
                    self.documents.extend(documents);
                    is_applied = true;
                }
                other if is_applied => self.publications.push(other),
                other => self.completions.push(other),
            }
        }
    }

    pub fn into_vec(self) -> Vec<Command> {
        let apply = (!self.documents.is_empty()).then_some(Command::Apply(self.documents));
        self.completions.into_iter().chain(apply).chain(self.publications).collect()
    }
}

//! `context`.

use tidegate_client::Options;
use tidegate_manifest::print::Value;

use crate::cli::Global;
use crate::cli::setup::Context as Command;
use crate::contexts::{self, Context, DEV};
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, note, print_documents, text};
use crate::{confirm, connect, files};

/// Runs a context command. It needs no cluster.
pub fn context(global: &Global, command: &Command) -> Outcome {
    match command {
        Command::List => {
            let current = contexts::current();
            let row = |context: &Context| {
                map([
                    ("name", text(&context.name)),
                    ("current", Value::Bool(current.as_ref() == Some(&context.name))),
                    ("endpoints", Value::List(context.endpoints().iter().map(text).collect())),
                    ("token_file", context.credential().map_or(Value::Null, |path| text(path.to_string_lossy()))),
                ])
            };
            let columns = columns("name, current, endpoints, token_file");
            print_documents(global.output, Context::all().iter().map(row).collect(), &columns);
            Ok(())
        }
        Command::Use { name } => {
            (name != DEV).then(|| Context::find(name)).transpose()?;
            contexts::make_current(name).map(|()| note(format!("the current context is {name}")))
        }
        Command::Set { name } => set(global, name),
        Command::Delete { name } => {
            let context = Context::find(name)?;
            if context.file("recovery.key").exists() {
                let key = context.file("recovery.key");
                return Err(Failure::usage(format!(
                    "move {} to a safe place first: no backup can be restored without it",
                    key.display()
                )));
            }
            if context.file("token").exists() {
                confirm::ask(&format!("Context {name} may have the only copy of its token. Delete it?"))?;
            }
            context.delete().map(|()| note(format!("deleted context {name}")))
        }
    }
}

fn set(flags: &Global, name: &str) -> Outcome {
    let (mut context, mut global) = (Context::open(name)?, flags.clone());
    context.apply(&mut global);
    if global.endpoint.is_empty() {
        return Err(Failure::usage("--endpoint is required for a new context"));
    }
    connect::network(&global, Options::new(&global.endpoint).map_err(Failure::usage)?.is_tls())?;
    if let Some(path) = &flags.token_file {
        let secret = files::secret_text(path)?;
        tidegate_client::Token::new(&secret).map_err(|error| Failure::usage(format!("{}: {error}", path.display())))?;
        context.write("token", &secret)?;
        let _had_login = std::fs::remove_file(context.file("login")).is_ok();
    }
    context.save(&global)?;
    contexts::make_current(name).map(|()| note(format!("the current context is {name}")))
}

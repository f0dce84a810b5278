//! Rejects window holds with an invalid cron expression or time zone, which would never open.
//!
//! API clients bypass the manifest parser's check. The state machine cannot check either, because the time zone data depends on
//! the binary. So the receiving node does, before it proposes.

use tidegate_eligibility::window_error;
use tidegate_machine::Code;
use tidegate_model::{Command, HoldSpec, Invalid, ObjectRef, Spec};
use tidegate_proto::types::v1 as types;

use crate::codec::violation;

/// The rejection of a command that contains an invalid window.
pub(crate) fn rejection(command: &Command) -> Option<types::Rejection> {
    let holds = invalid_windows(command);
    let (_, first, error) = holds.first()?;
    let message = format!("hold {}: {error}", first.id);
    let fields = holds
        .into_iter()
        .map(|(document, hold, error)| violation(Some(document), Some(&ObjectRef::Hold(hold.id.clone())), error))
        .collect();
    let code = Code::InvalidObject.as_str().to_owned();
    Some(types::Rejection { code, message, fields, ..types::Rejection::default() })
}

/// The holds with an invalid window, each with its document index and error.
fn invalid_windows(command: &Command) -> Vec<(u32, &HoldSpec, Invalid)> {
    match command {
        Command::Apply(_) | Command::Merge(_) => {
            let holds = (0..).zip(command.documents()).filter_map(|(number, document)| match &document.spec {
                Spec::Hold(hold) => Some((number, hold)),
                _ => None, // Other kinds have no window.
            });
            let error = |hold: &HoldSpec| window_error(hold.window.as_ref()?).map(|error| error.within("window"));
            holds.filter_map(|(number, hold)| Some((number, hold, error(hold)?))).collect()
        }
        Command::Batch(commands) => commands.iter().flat_map(invalid_windows).collect(),
        _ => Vec::new(), // Only documents have windows.
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use tidegate_model::{Document, HoldId, HoldKind, HoldScope, ProductId, Span, Window};

    use super::*;

    fn put(id: &str, cron: &str, timezone: Option<&str>) -> Command {
        let window = Window { cron: cron.to_owned(), duration: Span::from_secs(3_600), timezone: timezone.map(str::to_owned) };
        let hold = HoldSpec {
            window: Some(window),
            ..HoldSpec::new(HoldId::new(id).unwrap(), ProductId::new("os").unwrap(), HoldScope::Product, HoldKind::Window)
        };
        Command::Apply(vec![Document { expected_version: None, spec: Spec::Hold(hold) }])
    }

    #[test]
    fn invalid_windows_are_rejected_even_in_a_batch() {
        assert_eq!(rejection(&put("h", "0 2 * * *", Some("Europe/Berlin"))), None);
        let [zone, cron] = [put("h", "0 2 * * *", Some("Mars/Base")), put("k", "61 2 * * *", None)];
        for bad in [&zone, &cron, &Command::Batch(vec![put("g", "0 2 * * *", None), zone.clone()])] {
            let refused = rejection(bad).unwrap();
            assert_eq!(refused.code, "INVALID_OBJECT");
            assert_eq!(refused.fields.len(), 1);
        }
        let refused = rejection(&cron).unwrap();
        assert!(refused.message.starts_with("hold k: window.cron: \"61 2 * * *\" must be a cron expression"), "{refused:?}");
        assert_eq!(refused.fields[0].field, "window.cron");
        assert_eq!(rejection(&zone).unwrap().fields[0].field, "window.timezone");
    }
}

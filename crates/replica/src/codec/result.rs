//! Protobuf form of command results, used in the request table, in responses to proposals, and for forwarded writes.

use tidegate_machine::{Code, Effect, FieldError, ObjectOutcome, Outcome, Rejection, Warning, WarningCode};
use tidegate_model::{Invalid, ObjectRef};
use tidegate_proto::types::v1 as types;

pub(crate) fn result_out(result: &Result<Outcome, Rejection>) -> types::Result {
    let kind = match result {
        Ok(outcome) => types::result::Kind::Outcome(outcome_out(outcome)),
        Err(rejection) => types::result::Kind::Rejection(rejection_out(rejection)),
    };
    types::Result { kind: Some(kind) }
}

/// Fails on a part that this build does not know.
pub(crate) fn result_in(result: types::Result) -> Result<Result<Outcome, Rejection>, String> {
    match result.kind {
        Some(types::result::Kind::Outcome(outcome)) => Ok(Ok(outcome_in(outcome)?)),
        Some(types::result::Kind::Rejection(rejection)) => Ok(Err(rejection_in(rejection)?)),
        None => Err("unknown kind of result".to_owned()),
    }
}

fn outcome_out(outcome: &Outcome) -> types::Outcome {
    types::Outcome {
        config_version: outcome.config_version,
        objects: outcome.objects.iter().map(object_outcome_out).collect(),
        warnings: outcome.warnings.iter().map(warning_out).collect(),
    }
}

fn outcome_in(outcome: types::Outcome) -> Result<Outcome, String> {
    Ok(Outcome {
        config_version: outcome.config_version,
        objects: outcome.objects.into_iter().map(object_outcome_in).collect::<Result<_, _>>()?,
        warnings: outcome.warnings.into_iter().filter_map(warning_in).collect::<Result<_, _>>()?,
    })
}

fn object_outcome_out(outcome: &ObjectOutcome) -> types::ObjectOutcome {
    let effect = match outcome.effect {
        Effect::Created => types::Effect::Created,
        Effect::Changed => types::Effect::Changed,
        Effect::Unchanged => types::Effect::Unchanged,
        Effect::Deleted => types::Effect::Deleted,
    };
    types::ObjectOutcome { object: Some((&outcome.reference).into()), effect: effect.into(), version: outcome.version }
}

fn object_outcome_in(outcome: types::ObjectOutcome) -> Result<ObjectOutcome, String> {
    let effect = match types::Effect::try_from(outcome.effect) {
        Ok(types::Effect::Created) => Effect::Created,
        Ok(types::Effect::Changed) => Effect::Changed,
        Ok(types::Effect::Unchanged) => Effect::Unchanged,
        Ok(types::Effect::Deleted) => Effect::Deleted,
        Ok(types::Effect::Unspecified) | Err(_) => return Err(format!("effect {} is unknown", outcome.effect)),
    };
    let reference = reference_in(outcome.object)?.ok_or("object of an outcome is missing")?;
    Ok(ObjectOutcome { reference, effect, version: outcome.version })
}

fn warning_out(warning: &Warning) -> types::Warning {
    types::Warning {
        code: warning.code.as_str().to_owned(),
        object: Some((&warning.subject).into()),
        message: warning.text.clone(),
    }
}

/// `None` for a warning that an earlier build has stored, and that this one does not have.
fn warning_in(warning: types::Warning) -> Option<Result<Warning, String>> {
    let code = WarningCode::parse(&warning.code)?;
    let subject = reference_in(warning.object).and_then(|object| object.ok_or("object of a warning is missing".to_owned()));
    Some(subject.map(|subject| Warning { code, subject, text: warning.message }))
}

fn rejection_out(rejection: &Rejection) -> types::Rejection {
    types::Rejection {
        code: rejection.code.as_str().to_owned(),
        object: rejection.subject.as_ref().map(Into::into),
        current_version: rejection.current_version,
        fields: rejection.fields.iter().map(field_out).collect(),
        message: rejection.message.clone(),
    }
}

fn rejection_in(rejection: types::Rejection) -> Result<Rejection, String> {
    Ok(Rejection {
        code: Code::parse(&rejection.code).ok_or_else(|| format!("code {:?} is unknown", rejection.code))?,
        subject: reference_in(rejection.object)?,
        current_version: rejection.current_version,
        fields: rejection.fields.into_iter().map(field_in).collect::<Result<_, _>>()?,
        message: rejection.message,
    })
}

fn reference_in(reference: Option<types::ObjectRef>) -> Result<Option<ObjectRef>, String> {
    reference.map(ObjectRef::try_from).transpose().map_err(|error| error.to_string())
}

fn field_out(field: &FieldError) -> types::FieldViolation {
    violation(field.document.and_then(|number| u32::try_from(number).ok()), field.object.as_ref(), field.invalid.clone())
}

pub(crate) fn violation(document: Option<u32>, object: Option<&ObjectRef>, invalid: Invalid) -> types::FieldViolation {
    let Invalid { field, value, rule } = invalid;
    types::FieldViolation { document, field, value, rule, object: object.map(Into::into) }
}

fn field_in(field: types::FieldViolation) -> Result<FieldError, String> {
    let document = field.document.map(|number| usize::try_from(number).expect("32 bits fit usize"));
    let invalid = Invalid { field: field.field, value: field.value, rule: field.rule };
    Ok(FieldError { document, object: reference_in(field.object)?, invalid })
}

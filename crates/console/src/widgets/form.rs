//! Form fields. Declaring one returns its submitted value, or else its default, and keeps that for the next rendering.

use askama::Template;

use crate::context::Context;
use crate::limits::CHOICES_MAX;
use crate::params::Params;

#[derive(Template)]
#[template(path = "widgets/form.html")]
pub struct Form<'a> {
    params: &'a Params,
    fields: Vec<Field>,
    has_optional: bool,
}

#[derive(Default)]
struct Field {
    /// The type of its `input`, or `select` or `textarea`.
    kind: &'static str,
    name: String,
    label: String,
    hint: &'static str,
    value: String,
    /// Values and labels.
    choices: Vec<(String, String)>,
    errors: Vec<String>,
    /// Whether it is folded away under "More options".
    is_optional: bool,
}

/// Choices that are their own labels, after an empty one if `none` labels it.
pub fn choices<'v>(none: Option<&'v str>, values: impl IntoIterator<Item = &'v str>) -> Vec<(&'v str, &'v str)> {
    none.map(|label| ("", label))
        .into_iter()
        .chain(values.into_iter().map(|value| (value, value)))
        .take(CHOICES_MAX + 1)
        .collect()
}

impl<'a> Form<'a> {
    pub fn new(params: &'a Params) -> Self {
        Self { params, fields: Vec::new(), has_optional: false }
    }

    /// Carries all values of a parameter along.
    pub fn hidden(&mut self, name: &str) -> Vec<&'a str> {
        let values: Vec<&str> = self.params.all(name).collect();
        let field =
            |value: &&str| Field { kind: "hidden", name: name.to_owned(), value: (*value).to_owned(), ..Field::default() };
        self.fields.extend(values.iter().map(field));
        values
    }

    pub fn text(&mut self, name: &str, label: &str, default: &str, hint: &'static str) -> String {
        self.picker("text", name, label, default, hint)
    }

    /// A date and time, or with the `kind` `time`, a time of day.
    pub fn picker(&mut self, kind: &'static str, name: &str, label: &str, default: &str, hint: &'static str) -> String {
        self.add(name, label, default, Field { kind, hint, ..Field::default() }).trim().to_owned()
    }

    /// Folds the fields that follow away, until one has a value or an error.
    pub fn more_options(&mut self) {
        self.has_optional = true;
    }

    /// A choice of the products, after the choice of `none`.
    pub fn product(&mut self, cx: &Context<'_>, none: Option<&str>) -> String {
        self.select("product", "Product", &choices(none, cx.view.catalog.products().keys().map(|id| id.as_str())))
    }

    fn shows_optional(&self) -> bool {
        self.fields.iter().any(|field| field.is_optional && (!field.value.is_empty() || !field.errors.is_empty()))
    }

    pub fn area(&mut self, name: &str, label: &str, default: &str, hint: &'static str) -> String {
        self.add(name, label, default, Field { kind: "textarea", hint, ..Field::default() })
    }

    pub fn checkbox(&mut self, name: &str, label: &str) -> bool {
        !self.add(name, label, "", Field { kind: "checkbox", ..Field::default() }).is_empty()
    }

    pub fn files(&mut self, name: &str, label: &str, hint: &'static str) {
        self.add(name, label, "", Field { kind: "file", hint, ..Field::default() });
    }

    /// The first choice is the default. A submitted value that is not among them is shown too, because it is the one in effect.
    pub fn select(&mut self, name: &str, label: &str, choices: &[(&str, &str)]) -> String {
        let unlisted = self.params.all(name).next().filter(|sent| choices.iter().all(|(value, _)| value != sent));
        let (kind, default) =
            (if choices.len() > CHOICES_MAX { "text" } else { "select" }, choices.first().map_or("", |choice| choice.0));
        let choices =
            choices.iter().copied().chain(unlisted.zip(unlisted)).map(|(value, label)| (value.to_owned(), label.to_owned()));
        self.add(name, label, default, Field { kind, choices: choices.collect(), ..Field::default() }).trim().to_owned()
    }

    /// Shows an error at a visible field; false if there is none of that name.
    pub fn reject(&mut self, name: &str, error: &str) -> bool {
        let field = self.fields.iter_mut().find(|field| field.name == name && field.kind != "hidden");
        field.map(|field| field.errors.push(error.to_owned())).is_some()
    }

    pub fn has(&self, kind: &str) -> bool {
        self.fields.iter().any(|field| field.kind == kind)
    }

    /// What a browser submits if nothing is changed.
    pub fn values(&self) -> Params {
        let value = |field: &Field| {
            if field.kind == "checkbox" && !field.value.is_empty() { "on".to_owned() } else { field.value.clone() }
        };
        Params(self.fields.iter().map(|field| (field.name.clone(), value(field))).collect())
    }

    fn add(&mut self, name: &str, label: &str, default: &str, field: Field) -> String {
        let value = self.params.all(name).next().unwrap_or(default).to_owned();
        self.fields.push(Field {
            name: name.to_owned(),
            label: label.to_owned(),
            value: value.clone(),
            is_optional: self.has_optional,
            ..field
        });
        value
    }
}

//! Parses libconfig into JSON values. Numbers and booleans stay text.

use serde_json::{Map, Value};

use crate::limits::DEPTH_MAX;

/// `None` if the text is malformed, nests too deeply or includes another file.
pub(super) fn parse(text: &str) -> Option<Value> {
    let mut parser = Parser(text);
    parser.settings(0).filter(|_| parser.0.is_empty())
}

/// The rest of the text.
struct Parser<'t>(&'t str);

impl<'t> Parser<'t> {
    /// Skips white space and comments, and returns the next character.
    fn peek(&mut self) -> Option<char> {
        loop {
            self.0 = self.0.trim_start();
            let end = match self.0.as_bytes() {
                [b'#', ..] | [b'/', b'/', ..] => "\n",
                [b'/', b'*', ..] => "*/",
                _ => return self.0.chars().next(),
            };
            self.0 = self.0.split_once(end).map_or("", |(_, rest)| rest);
        }
    }

    /// Consumes the next character if it is one of these.
    fn take(&mut self, any_of: &str) -> Option<char> {
        let next = self.peek().filter(|next| any_of.contains(*next))?;
        self.0 = &self.0[1..];
        Some(next)
    }

    fn word(&mut self) -> Option<&'t str> {
        let word;
        (word, self.0) =
            self.0.split_at(self.0.find(|it: char| !it.is_alphanumeric() && !"-_*.+".contains(it)).unwrap_or(self.0.len()));
        Some(word).filter(|word| !word.is_empty())
    }

    fn settings(&mut self, depth: usize) -> Option<Value> {
        let mut settings = Map::new();
        while self.peek().is_some_and(|next| next != '}') {
            let name = self.word()?;
            self.take("=:")?;
            settings.insert(name.to_owned(), self.value(depth)?);
            self.take(";,");
        }
        Some(Value::Object(settings))
    }

    fn value(&mut self, depth: usize) -> Option<Value> {
        let below = Some(depth + 1).filter(|depth| *depth <= DEPTH_MAX)?;
        match self.take("{([\"") {
            Some('{') => self.settings(below).filter(|_| self.take("}").is_some()),
            Some('"') => self.string().map(Value::String),
            Some(_) => {
                let mut items = Vec::new();
                while self.take(")]").is_none() {
                    items.push(self.value(below)?);
                    self.take(",");
                }
                Some(Value::Array(items))
            }
            None => self.word().map(Value::from),
        }
    }

    /// Reads from after an opening quote. Adjacent strings are one.
    fn string(&mut self) -> Option<String> {
        let mut text = String::new();
        loop {
            let mut rest = self.0.chars();
            while let Some(next) = Some(rest.next()?).filter(|next| *next != '"') {
                text.push(if next == '\\' { rest.next()? } else { next });
            }
            self.0 = rest.as_str();
            if self.take("\"").is_none() {
                return Some(text);
            }
        }
    }
}

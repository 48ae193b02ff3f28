//! Raw configuration values: for each key, the value and origin from the highest-precedence source.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use peat_gateway_host::environment::Environment;
use peat_gateway_host::saved_text::{trim, unquoted};
use zeroize::Zeroizing;

use super::duration::{self, Unit};
use super::path::{self, PathError};
use super::setting::{Kind, Value};

/// An unparsed value.
pub(super) enum RawValue {
    /// The literal value.
    Text(Zeroizing<String>),
    /// The path of a file that holds the value (secrets only).
    File(String),
}

/// Why the file of a secret can't be read. The message includes the cause.
#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("{path:?} is {error}")]
    InvalidPath { path: String, error: PathError },
    #[error("could not read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
}

/// The raw values, and the problems found in them.
pub(super) struct RawConfig<'a> {
    environment: &'a dyn Environment,
    values: BTreeMap<&'static str, (RawValue, String)>,
    problems: Vec<String>,
}

impl<'a> RawConfig<'a> {
    pub(super) fn new(environment: &'a dyn Environment) -> Self {
        Self { environment, values: BTreeMap::new(), problems: Vec::new() }
    }

    /// Records a value. A later source takes precedence and replaces it.
    pub(super) fn put(&mut self, key: &'static str, written: RawValue, origin: String) {
        self.values.insert(key, (written, origin));
    }

    /// Records a problem.
    pub(super) fn problem(&mut self, text: String) {
        self.problems.push(text);
    }

    /// Returns all recorded problems.
    pub(super) fn into_problems(self) -> Vec<String> {
        self.problems
    }

    /// Returns whether any source set the key.
    pub(super) fn has(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// Returns the path of a secret's file, if the secret was provided as a file.
    pub(super) fn file(&self, key: &str) -> Option<PathBuf> {
        match self.values.get(key) {
            Some((RawValue::File(path), _)) => path::read(path).ok(),
            _ => None,
        }
    }

    /// Parses a key's value. Returns `None` after recording a problem.
    pub(super) fn value<T: Value>(&mut self, key: &'static str, default: &str) -> Option<T> {
        let Some((written, origin)) = self.values.get(key) else {
            if default.is_empty() && T::KIND != Kind::List {
                return T::absent();
            }
            return T::parse(default).ok();
        };
        let text = match written {
            RawValue::Text(text) => Ok(text.clone()),
            RawValue::File(path) => self.read_file(path),
        };
        let text = match text {
            Ok(text) => text,
            Err(reason) => {
                let problem = format!("{key} ({origin}): {reason}");
                self.problem(problem);
                return None;
            }
        };
        // Quotes around a secret are rejected rather than stripped, because they might be part of it.
        let cleaned = if T::KIND == Kind::Secret { text.as_str() } else { unquoted(trim(&text)) };
        match parse_setting::<T>(key, cleaned) {
            Ok(value) => Some(value),
            Err(reason) => {
                let displayed = if T::KIND == Kind::Secret {
                    "the secret".to_owned()
                } else {
                    format!("{:?}", text.as_str())
                };
                let problem = format!("{key} ({origin}): {displayed} is {reason}");
                self.problem(problem);
                None
            }
        }
    }

    fn read_file(&self, path: &str) -> Result<Zeroizing<String>, FileError> {
        let path = path::read(path)
            .map_err(|error| FileError::InvalidPath { path: path.to_owned(), error })?;
        let text = self.environment.read_file(&path).map(Zeroizing::new);
        text.map_err(|error| FileError::Unreadable { path, error })
    }
}

/// Parses a value. A number whose key states a unit of time can also be written as a duration.
fn parse_setting<T: Value>(key: &str, text: &str) -> Result<T, String> {
    let Some(unit) = Unit::of_name(key).filter(|_| T::KIND == Kind::Number) else {
        return T::parse(text);
    };
    let number = duration::parse_into(text, unit).map_err(|why| format!("invalid: {why}"))?;
    T::parse(&number.to_string())
}

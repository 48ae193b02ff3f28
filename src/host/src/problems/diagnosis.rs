//! A problem's cause and remedy, from which its message is rendered.

use std::fmt;

use super::{Problem, ProblemKind};

/// What is wrong and what to do. Its `Display` is the message, which nothing ever takes apart again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnosis {
    /// What is wrong. It may quote the names of devices and the errors of other programs.
    pub cause: String,
    /// What to do, unless the general remedy of the problem's kind applies.
    pub remedy: Option<String>,
}

impl Diagnosis {
    /// Creates a diagnosis with a remedy of its own.
    pub fn new(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { cause: cause.into(), remedy: Some(remedy.into()) }
    }

    /// Creates a diagnosis for which the general remedy applies.
    pub fn of_cause(cause: impl Into<String>) -> Self {
        Self { cause: cause.into(), remedy: None }
    }
}

impl fmt::Display for Diagnosis {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remedy {
            Some(remedy) => write!(formatter, "{}; {remedy}", self.cause),
            None => formatter.write_str(&self.cause),
        }
    }
}

impl Problem {
    /// Creates a problem without a subject, and renders its message.
    pub fn diagnosed(kind: ProblemKind, diagnosis: Diagnosis) -> Self {
        let mut problem = Self::new(kind, diagnosis.to_string());
        problem.details.diagnosis = diagnosis.remedy.is_some().then_some(diagnosis);
        problem
    }

    /// Returns the cause and the remedy. If the problem was created from a message, all of that is the cause.
    pub fn diagnosis(&self) -> Diagnosis {
        self.details.diagnosis.clone().unwrap_or_else(|| Diagnosis::of_cause(&self.message))
    }
}

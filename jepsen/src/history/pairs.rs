//! Pairs invocations with their completions.

use std::collections::HashMap;

use super::{Event, Kind};

/// A client operation.
#[derive(Clone, Copy, Debug)]
pub struct Operation<'h> {
    /// The event that began the operation.
    pub asked: &'h Event,
    /// The event that completed the operation; absent if the run ended first.
    pub answered: Option<&'h Event>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation took effect.
    Done,
    /// The operation certainly had no effect.
    Refused,
    /// The operation may have taken effect, or may still do so.
    Unknown,
}

impl Operation<'_> {
    /// Returns the operation's outcome, which is unknown if no response arrived.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self.answered.map(|event| event.kind) {
            Some(Kind::Ok) => Outcome::Done,
            Some(Kind::Fail) => Outcome::Refused,
            _ => Outcome::Unknown,
        }
    }

    /// Returns when the client sent the operation.
    #[must_use]
    pub fn began(&self) -> u64 {
        self.asked.time
    }

    /// Returns when the operation completed; `u64::MAX` if its outcome is unknown.
    #[must_use]
    pub fn ended(&self) -> u64 {
        match self.outcome() {
            Outcome::Unknown => u64::MAX,
            _ => self.answered.map_or(u64::MAX, |event| event.time),
        }
    }

    /// Returns the completion event, or the invocation if there is none.
    #[must_use]
    pub fn last(&self) -> &Event {
        self.answered.unwrap_or(self.asked)
    }
}

/// Pairs events into operations, in order of invocation.
#[must_use]
pub fn operations(events: &[Event]) -> Vec<Operation<'_>> {
    let mut open: HashMap<&str, usize> = HashMap::new();
    let mut found = Vec::new();
    for event in events {
        if event.kind == Kind::Invoke {
            open.insert(&event.process, found.len());
            found.push(Operation { asked: event, answered: None });
        } else if let Some(at) = open.remove(event.process.as_str()) {
            found[at].answered = Some(event);
        }
    }
    found
}

//! Linearizability checking for client histories (INV-2).
//!
//! Every response includes the log index that it reflects, and the log totally orders all writes, so
//! checking a history is only as expensive as sorting it. A read at an index must show the result of
//! the writes up to that index, and an operation that began after another completed must not have a
//! lower index. A write with an unknown outcome may have taken effect at any time after it began, or
//! never. A rejected write never takes effect.

use std::collections::{BTreeMap, BTreeSet};

/// Nanoseconds since the history began, or any other clock that all clients share.
pub type Timestamp = u128;

/// One client operation and its result.
#[derive(Clone, Debug)]
pub struct Operation {
    /// When the client sent the request.
    pub began: Timestamp,
    /// When the client received the response.
    pub ended: Timestamp,
    /// The number of the register that was read or written.
    pub register: usize,
    /// The operation and its outcome.
    pub action: Action,
}

/// An operation with its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// A write of a unique value, acknowledged at this index.
    Wrote(String, u64),
    /// A write that may have taken effect.
    Unknown(String),
    /// A write that was rejected.
    Rejected(String),
    /// A linearizable read: the value, and the index that it reflects.
    Read(String, u64),
}

impl Operation {
    fn index(&self) -> Option<u64> {
        match &self.action {
            Action::Wrote(_, index) | Action::Read(_, index) => Some(*index),
            Action::Unknown(_) | Action::Rejected(_) => None,
        }
    }
}

/// Counts of a history's operations, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// The number of writes that were acknowledged.
    pub written: usize,
    /// Writes of unknown outcome.
    pub unknown: usize,
    /// The number of writes that certainly had no effect.
    pub rejected: usize,
    /// The number of reads that succeeded.
    pub read: usize,
}

/// Checks that a history is linearizable. `initial` is the initial value of every register.
///
/// # Errors
/// Describes the first violation.
pub fn check(operations: &[Operation], initial: &str) -> Result<Totals, String> {
    let mut totals = Totals::default();
    for operation in operations {
        match operation.action {
            Action::Wrote(..) => totals.written += 1,
            Action::Unknown(_) => totals.unknown += 1,
            Action::Rejected(_) => totals.rejected += 1,
            Action::Read(..) => totals.read += 1,
        }
    }
    check_time(operations)?;
    let mut registers: BTreeMap<usize, Vec<&Operation>> = BTreeMap::new();
    for operation in operations {
        registers.entry(operation.register).or_default().push(operation);
    }
    for (register, operations) in registers {
        check_register(&operations, initial)
            .map_err(|error| format!("register {register}: {error}"))?;
    }
    Ok(totals)
}

/// Checks that indexes respect real-time order, and that no two writes share an index.
fn check_time(operations: &[Operation]) -> Result<(), String> {
    let mut by_end: Vec<_> = operations.iter().filter(|o| o.index().is_some()).collect();
    let mut by_begin = by_end.clone();
    by_end.sort_by_key(|operation| operation.ended);
    by_begin.sort_by_key(|operation| operation.began);
    let mut ended = by_end.into_iter().peekable();
    let mut newest: Option<&Operation> = None;
    for operation in by_begin {
        while let Some(before) = ended.next_if(|before| before.ended < operation.began) {
            if newest.is_none_or(|newest| newest.index() < before.index()) {
                newest = Some(before);
            }
        }
        let Some(newest) = newest else { continue };
        let back = match operation.action {
            Action::Wrote(..) => operation.index() <= newest.index(),
            _ => operation.index() < newest.index(),
        };
        if back {
            return Err(format!("went back in time: after {newest:?} came {operation:?}"));
        }
    }
    let mut indexes = BTreeSet::new();
    for operation in operations {
        if let Action::Wrote(_, index) = operation.action
            && !indexes.insert(index)
        {
            return Err(format!("two writes at one index: {operation:?}"));
        }
    }
    Ok(())
}

/// Replays a register's writes and reads in index order, tracking its value.
fn check_register(operations: &[&Operation], initial: &str) -> Result<(), String> {
    let mut acknowledged = BTreeSet::from([initial]);
    let mut began: BTreeMap<&str, Timestamp> = BTreeMap::new();
    // A read at the index of a write comes after it.
    let mut events = Vec::new();
    for operation in operations {
        match &operation.action {
            Action::Wrote(value, index) => {
                acknowledged.insert(value);
                events.push((*index, false, value.as_str(), *operation));
            }
            Action::Unknown(value) => {
                began.insert(value, operation.began);
            }
            Action::Rejected(_) => {}
            Action::Read(value, index) => events.push((*index, true, value.as_str(), *operation)),
        }
    }
    events.sort_by_key(|(index, is_read, ..)| (*index, *is_read));
    let mut holds = initial;
    let mut overwritten = BTreeSet::new();
    for (_, is_read, value, operation) in events {
        if holds == value {
            continue;
        }
        if is_read {
            if acknowledged.contains(value) {
                return Err(format!("{holds} was written by then: {operation:?}"));
            }
            if overwritten.contains(value) {
                return Err(format!("a value that was overwritten came back: {operation:?}"));
            }
            match began.get(value) {
                Some(began) if *began <= operation.ended => {}
                Some(_) => return Err(format!("read before it was written: {operation:?}")),
                None => return Err(format!("never written, or rejected: {operation:?}")),
            }
        }
        overwritten.insert(holds);
        holds = value;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(began: Timestamp, ended: Timestamp, action: Action) -> Operation {
        Operation { began, ended, register: 0, action }
    }

    fn wrote(value: &str, index: u64) -> Action {
        Action::Wrote(value.to_owned(), index)
    }

    fn read(value: &str, index: u64) -> Action {
        Action::Read(value.to_owned(), index)
    }

    fn assert_violation(history: Vec<Operation>, because: &str) {
        let error = check(&history, "0").expect_err("this history has a fault");
        assert!(error.contains(because), "{error}");
    }

    #[test]
    fn a_linearizable_history_is_accepted() {
        let unknown = Action::Unknown("b".to_owned());
        let history = vec![
            operation(0, 1, read("0", 4)),
            operation(2, 5, wrote("a", 5)),
            operation(3, 4, read("a", 5)),
            operation(6, 7, unknown),
            operation(8, 9, read("a", 5)),
            operation(10, 11, read("b", 7)),
            operation(12, 13, wrote("c", 9)),
            operation(14, 15, Action::Rejected("d".to_owned())),
            operation(16, 17, read("c", 9)),
        ];
        let totals = check(&history, "0").expect("the history is linearizable");
        assert_eq!(totals, Totals { written: 2, unknown: 1, rejected: 1, read: 5 });
    }

    #[test]
    fn every_kind_of_fault_in_a_history_is_found() {
        let a = || operation(0, 1, wrote("a", 5));
        let b = || operation(2, 3, wrote("b", 6));
        assert_violation(vec![a(), operation(2, 3, read("0", 4))], "went back in time");
        assert_violation(vec![a(), operation(2, 3, read("0", 5))], "a was written by then");
        assert_violation(vec![a(), b(), operation(4, 5, read("a", 6))], "b was written by then");
        assert_violation(vec![a(), operation(2, 3, wrote("b", 4))], "went back in time");
        assert_violation(vec![a(), operation(0, 9, wrote("b", 5))], "two writes at one index");
        let never = operation(4, 5, Action::Rejected("x".to_owned()));
        assert_violation(vec![a(), never, operation(6, 7, read("x", 7))], "never written");
        let late = operation(9, 10, Action::Unknown("x".to_owned()));
        assert_violation(vec![a(), late, operation(6, 7, read("x", 7))], "before it was written");
        // A write with an unknown outcome has taken effect once a read observes it.
        let seen = || {
            let unknown = operation(2, 20, Action::Unknown("x".to_owned()));
            vec![a(), unknown, operation(3, 4, read("x", 7))]
        };
        assert_violation(
            [seen(), vec![operation(5, 6, read("a", 8))]].concat(),
            "x was written by then",
        );
        let over = vec![operation(5, 6, wrote("b", 8)), operation(7, 8, read("x", 9))];
        assert_violation([seen(), over].concat(), "came back");
        let two = vec![operation(3, 4, read("a", 7))];
        assert_violation([seen(), two].concat(), "x was written by then");
    }
}

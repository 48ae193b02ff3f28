//! Checks that an enrollment token admits exactly as many devices as it allows, across failovers and crashes.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;
use crate::history::{Operation, Outcome, Payload};

/// Observations of one token.
#[derive(Default)]
struct Token<'h> {
    uses_max: usize,
    admitted: BTreeSet<&'h str>,
    unknown: BTreeSet<&'h str>,
    /// The first event that reports the token as exhausted.
    spent: Option<u64>,
    last: u64,
}

pub(super) fn check(operations: &[Operation<'_>]) -> Finding {
    let mut finding = Finding::new("tokens", "enrollment requests");
    let mut tokens: BTreeMap<&str, Token<'_>> = BTreeMap::new();
    for operation in operations {
        let Payload::Enroll(enrollment) = &operation.last().what else { continue };
        finding.checked += 1;
        let token = tokens.entry(&enrollment.token).or_default();
        token.uses_max = enrollment.uses_max;
        token.last = operation.last().index;
        match operation.outcome() {
            Outcome::Done => {
                token.admitted.insert(&enrollment.device);
            }
            Outcome::Unknown => {
                token.unknown.insert(&enrollment.device);
            }
            Outcome::Refused => {
                let rejected =
                    enrollment.error.as_ref().is_some_and(|e| e.contains("token_refused"));
                if rejected && token.spent.is_none() {
                    token.spent = Some(operation.last().index);
                }
            }
        }
    }
    for (id, token) in &tokens {
        let admitted = token.admitted.len();
        let uses_max = token.uses_max;
        if admitted > uses_max {
            let message = format!("token {id} allows {uses_max} devices but admitted {admitted}");
            finding.violation(message, &[token.last]);
        }
        let used = token.admitted.union(&token.unknown).count();
        if let Some(spent) = token.spent.filter(|_| used < uses_max) {
            let message = format!(
                "token {id} allows {uses_max} devices but was rejected after at most {used}"
            );
            finding.violation(message, &[spent]);
        }
    }
    finding.notes.push(format!("{} tokens", tokens.len()));
    finding.unknown_if_empty()
}

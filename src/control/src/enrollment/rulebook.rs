//! An organisation's admission rules, ready to be tried on claims.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_identity::Claims;
use peat_gateway_identity::rules::{Condition, Truth, Written};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::AdmissionRule;
use serde::Serialize;
use utoipa::ToSchema;

use crate::{Error, Snapshot};

/// Most organisations whose parsed rules a node keeps. At one more, all are forgotten and parsed again when needed.
const KEPT_MAX: usize = 128;

/// A stored rule with its condition parsed.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The rule as the state has it.
    pub stored: AdmissionRule,
    /// The condition as the administrator wrote it.
    pub written: Written,
    /// The condition as it is evaluated.
    pub condition: Condition,
}

/// Whether the rule matches the claims, or why it doesn't.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = RuleVerdict)]
pub enum Verdict {
    /// The claims meet the condition.
    Matches,
    /// The claims contradict the condition.
    NoMatch,
    /// The rule doesn't match, because a claim that it tests is missing or can't be compared.
    ClaimMissing,
    /// The rule is limited to another formation.
    OtherFormation,
    /// The rule is limited to another provider.
    OtherProvider,
}

/// What rules are tried on.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) app: &'a AppId,
    /// `None` in a simulation of plain claims, where every provider's rules apply.
    pub(super) idp_id: Option<&'a str>,
    pub(super) claims: &'a Claims,
}

impl Rule {
    /// A condition that can't be read fails the request: skipping a denial would admit too much.
    pub(super) fn parse(stored: AdmissionRule) -> Result<Self, Error> {
        let written: Written =
            serde_json::from_str(&stored.terms.condition).map_err(Error::internal)?;
        Ok(Self { condition: written.checked().map_err(Error::internal)?, written, stored })
    }

    pub(super) fn verdict(&self, case: Case<'_>) -> Verdict {
        if !self.stored.terms.covers_formation(case.app) {
            return Verdict::OtherFormation;
        }
        if case.idp_id.is_some_and(|idp_id| !self.stored.terms.covers_provider(idp_id)) {
            return Verdict::OtherProvider;
        }
        match self.condition.evaluate(case.claims) {
            Truth::True => Verdict::Matches,
            Truth::False => Verdict::NoMatch,
            Truth::Unknown => Verdict::ClaimMissing,
        }
    }
}

/// All rules of an organisation at one revision, in the order in which they are tried.
pub(super) struct Rulebook {
    pub(super) revision: u64,
    pub(super) rules: Vec<Rule>,
}

impl Rulebook {
    /// Returns the rule that decides: the first that matches.
    pub(super) fn deciding(&self, case: Case<'_>) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.verdict(case) == Verdict::Matches)
    }
}

/// The rulebooks that this node has parsed, so that an enrolment reads one row and not all rules.
#[derive(Default)]
pub(crate) struct Rulebooks(Mutex<HashMap<OrgId, Arc<Rulebook>>>);

impl Rulebooks {
    /// Returns an organisation's rules as the snapshot has them.
    pub(super) fn of(&self, snapshot: &Snapshot, org: &OrgId) -> Result<Arc<Rulebook>, Error> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let revision = query::rules_revision(snapshot.reader(), org)?;
        if let Some(kept) = lock().get(org).filter(|kept| kept.revision == revision) {
            return Ok(kept.clone());
        }
        let rules = query::rules(snapshot.reader(), org)?.into_iter().map(Rule::parse);
        let rulebook = Arc::new(Rulebook { revision, rules: rules.collect::<Result<_, _>>()? });
        let mut kept = lock();
        if kept.len() >= KEPT_MAX {
            kept.clear();
        }
        kept.insert(org.clone(), rulebook.clone());
        Ok(rulebook)
    }
}

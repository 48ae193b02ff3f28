//! An organization's admission rules, parsed for evaluation against claims.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

pub use peat_gateway_api_types::RuleVerdict as Verdict;
use peat_gateway_identity::Claims;
use peat_gateway_identity::rules::{Condition, RuleCondition, Truth};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::AdmissionRule;

use crate::{Error, Snapshot};

/// Maximum number of organizations whose parsed rules a node caches. When exceeded, the cache is cleared and
/// rules are parsed again on demand.
const CACHED_MAX: usize = 128;

/// A stored rule with its condition parsed.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The rule as stored in the state.
    pub stored: AdmissionRule,
    /// The condition as the administrator wrote it.
    pub written: RuleCondition,
    /// The condition as it is evaluated.
    pub condition: Condition,
}

/// The input that rules are evaluated against.
#[derive(Clone, Copy)]
pub(super) struct RuleInput<'a> {
    pub(super) app: &'a AppId,
    /// `None` in a simulation of plain claims, where every provider's rules apply.
    pub(super) idp_id: Option<&'a str>,
    pub(super) claims: &'a Claims,
}

impl Rule {
    /// Parses a stored rule. An invalid condition fails the request, because skipping a deny rule could admit
    /// devices that should be denied.
    pub(super) fn parse(stored: AdmissionRule) -> Result<Self, Error> {
        let written: RuleCondition =
            serde_json::from_str(&stored.terms.condition).map_err(Error::internal)?;
        Ok(Self { condition: written.compile().map_err(Error::internal)?, written, stored })
    }

    pub(super) fn verdict(&self, input: RuleInput<'_>) -> Verdict {
        if !self.stored.terms.covers_formation(input.app) {
            return Verdict::OtherFormation;
        }
        if input.idp_id.is_some_and(|idp_id| !self.stored.terms.covers_provider(idp_id)) {
            return Verdict::OtherProvider;
        }
        match self.condition.evaluate(input.claims) {
            Truth::True => Verdict::Matches,
            Truth::False => Verdict::NoMatch,
            Truth::Unknown => Verdict::ClaimMissing,
        }
    }
}

/// All of an organization's rules at one revision, in evaluation order.
pub(super) struct RuleSet {
    pub(super) revision: u64,
    pub(super) rules: Vec<Rule>,
}

impl RuleSet {
    /// Returns the deciding rule, which is the first that matches.
    pub(super) fn deciding(&self, input: RuleInput<'_>) -> Option<&Rule> {
        self.rules.iter().find(|rule| rule.verdict(input) == Verdict::Matches)
    }
}

/// This node's cache of parsed rules, which lets an enrollment read one row instead of all rules.
#[derive(Default)]
pub(crate) struct RuleSetCache(Mutex<HashMap<OrgId, Arc<RuleSet>>>);

impl RuleSetCache {
    /// Returns an organization's rules as of the snapshot.
    pub(super) fn of(&self, snapshot: &Snapshot, org: &OrgId) -> Result<Arc<RuleSet>, Error> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let revision = query::rules_revision(snapshot.reader(), org)?;
        if let Some(cached) = lock().get(org).filter(|cached| cached.revision == revision) {
            return Ok(cached.clone());
        }
        let rules = query::rules(snapshot.reader(), org)?.into_iter().map(Rule::parse);
        let rule_set = Arc::new(RuleSet { revision, rules: rules.collect::<Result<_, _>>()? });
        let mut cached = lock();
        if cached.len() >= CACHED_MAX {
            cached.clear();
        }
        cached.insert(org.clone(), rule_set.clone());
        Ok(rule_set)
    }
}

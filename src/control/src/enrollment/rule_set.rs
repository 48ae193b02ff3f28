//! An organization's admission rules, parsed for evaluation against claims.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_api_types::RuleVerdict as Verdict;
use peat_gateway_identity::rules::{Condition, RuleCondition, Truth};
use peat_gateway_identity::{Claims, withheld};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::AdmissionRule;

use crate::{Error, Snapshot};

/// Maximum number of organizations whose parsed rules a node caches. When full, an arbitrary one is evicted.
const CACHED_MAX: usize = 128;
/// The claims in which Entra ID can be configured to send groups. It still reports an overage as one of `groups`.
const ROLE_CLAIMS: [&str; 2] =
    ["roles", "http://schemas.microsoft.com/ws/2008/06/identity/claims/role"];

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

    /// Explains why a rule with an unknown result can't be skipped. A withheld claim may match any rule, and
    /// skipping an allow rule could select a later one that grants more.
    fn undecidable(&self, claims: &Claims) -> Option<String> {
        let is_deny = self.stored.terms.allows.is_none();
        let withheld_roles = || {
            let may_be_groups = is_deny && withheld::contains(claims, "groups");
            let missing = may_be_groups.then(|| self.condition.missing_claims(claims))?;
            missing.into_iter().find(|claim| ROLE_CLAIMS.contains(&claim.as_str()))
        };
        if let Some(claim) = self.condition.withheld_claim(claims).or_else(withheld_roles) {
            return Some(format!(
                "the identity provider withheld the claim `{claim}`, which an admission rule tests; {}",
                withheld::REMEDY
            ));
        }
        let claim = is_deny.then(|| self.condition.unusable_claim(claims)).flatten()?;
        Some(format!(
            "the claim `{claim}`, which an admission rule tests, is unverified or can't be compared; an \
             administrator must change the claim at the identity provider, or change the rule"
        ))
    }
}

/// All of an organization's rules at one revision, in evaluation order.
pub(super) struct RuleSet {
    pub(super) revision: u64,
    pub(super) rules: Vec<Rule>,
}

impl RuleSet {
    /// Returns the deciding rule, which is the first that matches.
    ///
    /// # Errors
    /// The reason for denying the device, if it is unknown whether an earlier rule matches.
    pub(super) fn deciding(&self, input: RuleInput<'_>) -> Result<Option<&Rule>, String> {
        for rule in &self.rules {
            match rule.verdict(input) {
                Verdict::Matches => return Ok(Some(rule)),
                Verdict::ClaimMissing => rule.undecidable(input.claims).map_or(Ok(()), Err)?,
                _ => {}
            }
        }
        Ok(None)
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
            cached.extract_if(|_, _| true).next();
        }
        cached.insert(org.clone(), rule_set.clone());
        Ok(rule_set)
    }
}

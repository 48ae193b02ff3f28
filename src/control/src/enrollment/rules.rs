//! Changing, reading and simulating admission rules.

use std::sync::Arc;

use peat_gateway_identity::Claims;
use peat_gateway_state::command::{ChangeRule, RuleChange};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::RuleTerms;
use peat_gateway_state::{Command, Outcome};

pub use super::rule_set::Rule;
use super::rule_set::RuleInput;
use super::{FormationRef, RuleSetCache};
use crate::access::{Operation, Resource, authorize};
use crate::cpu_pool::CpuPool;
use crate::providers::{DeviceProviders, Proof, Providers};
use crate::requests::unit_checks::check_validity;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, existing_organization, org_id, unexpected};
pub use peat_gateway_api_types::RuleVerdict as Verdict;

/// The input of a simulation of admission rules.
pub enum SimulationInput {
    /// Unverified claims.
    Claims(Claims),
    /// A credential, which is verified but not consumed.
    Proof(Proof),
}

/// The result of a simulation of admission rules.
#[derive(Debug, Default)]
pub struct Simulation {
    /// The reason, if the credential was rejected, or a rule can't be evaluated against its claims.
    pub rejection: Option<String>,
    /// The person or machine that the credential identifies.
    pub name: Option<String>,
    /// The provider whose rules were evaluated.
    pub idp_id: Option<String>,
    /// The claims that the rules were evaluated against.
    pub claims: Claims,
    /// The first rule that matches.
    pub deciding: Option<Rule>,
    /// Every rule in the order of evaluation.
    pub verdicts: Vec<(Rule, Verdict)>,
}

/// Manages and simulates admission rules.
#[derive(Clone)]
pub struct Rules {
    store: Store,
    providers: Providers,
    rule_sets: Arc<RuleSetCache>,
    cpu_pool: CpuPool,
}

impl Rules {
    pub(crate) fn new(
        store: Store,
        providers: Providers,
        rule_sets: Arc<RuleSetCache>,
        cpu_pool: CpuPool,
    ) -> Self {
        Self { store, providers, rule_sets, cpu_pool }
    }

    /// Returns all of an organization's rules in evaluation order.
    ///
    /// # Errors
    /// `not_found` if the organization doesn't exist.
    pub async fn list(&self, call: &Call, org: &str) -> Result<Reply<Vec<Rule>>, Error> {
        authorize(&call.caller, Operation::ReadRule, Resource::Organization(org))?;
        let org = org_id(org)?;
        let snapshot = self.store.read(call).await?;
        existing_organization(&snapshot, &org)?;
        Ok(Reply {
            value: self.rule_sets.of(&snapshot, &org)?.rules.clone(),
            index: snapshot.index(),
        })
    }

    /// Returns one rule.
    ///
    /// # Errors
    /// `not_found` if the organization or rule doesn't exist.
    pub async fn get(&self, call: &Call, org: &str, id: &str) -> Result<Reply<Rule>, Error> {
        let Reply { value: rules, index } = self.list(call, org).await?;
        let rule = rules.into_iter().find(|rule| rule.stored.id.id == id);
        Ok(Reply { value: rule.ok_or_else(|| Error::not_found("admission rule", id))?, index })
    }

    /// Replaces the terms of the rule `id`, or creates a rule if no ID is given.
    ///
    /// # Errors
    /// The errors listed on [`ChangeRule`]; `implausible_value`.
    pub async fn put(
        &self,
        call: &Call,
        org: &str,
        id: Option<&str>,
        terms: RuleTerms,
        expected_revision: Option<u64>,
    ) -> Result<Reply<Rule>, Error> {
        check_validity(
            "/certificate_validity_ms",
            terms.allows.and_then(|given| given.certificate_validity_ms),
        )?;
        let (id, change) = match id {
            Some(id) => (id.to_owned(), RuleChange::Replace(terms)),
            None => (ulid::Ulid::generate().to_string(), RuleChange::Create(terms)),
        };
        let Reply { value, index } = self.change(call, org, &id, change, expected_revision).await?;
        match value {
            Outcome::Rule(rule) => Ok(Reply { value: Rule::parse(*rule)?, index }),
            other => Err(unexpected(&other)),
        }
    }

    /// Deletes a rule. Devices that it admitted remain enrolled.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn delete(
        &self,
        call: &Call,
        org: &str,
        id: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        Ok(self.change(call, org, id, RuleChange::Delete, expected_revision).await?.map(drop))
    }

    async fn change(
        &self,
        call: &Call,
        org: &str,
        id: &str,
        change: RuleChange,
        expected_revision: Option<u64>,
    ) -> Result<Reply<Outcome>, Error> {
        authorize(&call.caller, Operation::ChangeRule, Resource::Organization(org))?;
        let rule_id =
            ScopedId::new(None, id).map_err(|_| Error::not_found("admission rule", id))?.id;
        let command = ChangeRule { org_id: org_id(org)?, rule_id, change, expected_revision };
        self.store.propose(call, Command::ChangeRule(command)).await
    }

    /// Evaluates every rule against a credential or plain claims. Nothing is stored or consumed.
    ///
    /// # Errors
    /// `not_found` if the formation doesn't exist; `provider_unavailable`.
    pub async fn simulate(
        &self,
        call: &Call,
        ids: (&str, &str),
        idp_id: Option<String>,
        specimen: SimulationInput,
    ) -> Result<Reply<Simulation>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadRule, Resource::Organization(org))?;
        let scope = FormationRef::parse(org, app)?;
        let (rule_set, index) = {
            let snapshot = self.store.read(call).await?;
            scope.formation(&snapshot)?;
            (self.rule_sets.of(&snapshot, &scope.org)?, snapshot.index())
        };
        let among =
            DeviceProviders { org: &scope.org, idp_id: idp_id.as_deref(), min_index: index };
        let (name, idp_id, claims) = match specimen {
            SimulationInput::Claims(claims) => (None, idp_id, claims),
            SimulationInput::Proof(proof) => match self.providers.verify(among, &proof).await {
                Ok(verified) => (
                    Some(verified.identity.name),
                    Some(verified.provider.id),
                    verified.identity.claims,
                ),
                // The administrator's client would interpret a 401 as its own session having expired.
                Err(error) if error.kind == Kind::Unauthenticated => {
                    let value =
                        Simulation { rejection: Some(error.detail), ..Simulation::default() };
                    return Ok(Reply { value, index });
                }
                Err(error) => return Err(error),
            },
        };
        let simulate = move || {
            let input = RuleInput { app: &scope.app, idp_id: idp_id.as_deref(), claims: &claims };
            let (deciding, rejection) = match rule_set.deciding(input) {
                Ok(rule) => (rule.cloned(), None),
                Err(why) => (None, Some(format!("denied, because {why}"))),
            };
            let verdicts =
                rule_set.rules.iter().map(|rule| (rule.clone(), rule.verdict(input))).collect();
            Simulation { rejection, name, idp_id, claims, deciding, verdicts }
        };
        Ok(Reply { value: self.cpu_pool.run(move |_| Ok(simulate())).await?, index })
    }
}

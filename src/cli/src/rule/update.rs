//! `rule update`: changes some options of a rule.

use clap::Args;
use peat_gateway_api_types::{RuleBody, RuleCondition, RuleEffect, RuleView, TierName};
use peat_gateway_client::{Request, requests};
use serde_json::{Map, Value};

use super::condition::{condition, equality, object};
use crate::grant::{Permission, tier};
use crate::input::one_of;
use crate::{Context, Failure, durations};

#[derive(Args, Debug)]
pub(super) struct Arguments {
    /// Rule ID or label
    rule: String,
    /// Claim that must equal or contain a value; together with --when, replaces the whole condition
    #[arg(long = "claim", value_name = "PATH=VALUE", value_parser = equality)]
    claims: Vec<RuleCondition>,
    /// JSON condition that must hold in addition to any --claim
    #[arg(long, value_name = "JSON", value_parser = object)]
    when: Option<Map<String, Value>>,
    /// Whether matching devices are admitted; `deny` also removes what the rule grants
    #[arg(long, value_parser = one_of([("allow", RuleEffect::Allow), ("deny", RuleEffect::Deny)]))]
    effect: Option<RuleEffect>,
    /// Tier to certify
    #[arg(long, value_parser = tier())]
    tier: Option<TierName>,
    /// Permissions that replace the granted ones; can be repeated
    #[arg(long = "permit", value_enum, value_name = "PERMISSION", value_delimiter = ',')]
    permissions: Vec<Permission>,
    /// Certificate lifetime, such as 30d or 12h; 0 means no expiry
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    valid_for: Option<u64>,
    /// Priority; lower numbers are evaluated first
    #[arg(long)]
    priority: Option<u32>,
    /// Limit the rule to one formation
    #[arg(long, value_name = "FORMATION")]
    formation: Option<String>,
    /// Limit the rule to credentials from one provider
    #[arg(long, value_name = "ID")]
    provider: Option<String>,
    /// Description of the rule
    #[arg(long)]
    label: Option<String>,
    /// Options to reset
    #[arg(long, value_name = "OPTION", value_delimiter = ',', value_parser = ["permit", "valid-for", "formation", "provider"])]
    unset: Vec<String>,
}

impl Arguments {
    /// Returns the request that replaces the stored rule with the changed one, unless somebody else changes it first.
    pub(super) async fn request(
        self,
        context: &Context,
        org: &str,
    ) -> Result<Request<RuleView>, Failure> {
        let old = context
            .client
            .call(requests::get_rule(org, context.rule_id(org, &self.rule).await?))
            .await?;
        let keeps = |option: &str| !self.unset.iter().any(|one| one == option);
        let effect = self.effect.unwrap_or(old.effect);
        let allows = effect == RuleEffect::Allow;
        let has_condition = !self.claims.is_empty() || self.when.is_some();
        let permissions = match self.permissions.iter().fold(0, |bits, one| bits | *one as u32) {
            0 if allows && keeps("permit") => old.permissions,
            bits => bits,
        };
        let body = RuleBody {
            when: Some(if has_condition { condition(self.claims, self.when)? } else { old.when }),
            claim_key: None,
            claim_value: None,
            effect,
            tier: self.tier.or_else(|| allows.then(|| old.tier.unwrap_or(TierName::Endpoint))),
            permissions,
            certificate_validity_ms: self
                .valid_for
                .or_else(|| old.certificate_validity_ms.filter(|_| allows && keeps("valid-for"))),
            priority: self.priority.or(Some(old.priority)),
            app_id: self.formation.or_else(|| old.app_id.filter(|_| keeps("formation"))),
            idp_id: match self.provider {
                Some(provider) => Some(context.provider_id(Some(org), &provider).await?),
                None => old.idp_id.filter(|_| keeps("provider")),
            },
            label: self.label.unwrap_or(old.label),
        };
        Ok(requests::replace_rule(org, old.rule_id, &body).if_match(Some(old.stamp.revision)))
    }
}

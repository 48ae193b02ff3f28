//! `rule`: admission rules, which determine which provider credentials admit a device and what they grant.

mod condition;
mod update;

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use peat_gateway_api_types::{
    Claims, RuleBody, RuleCondition, RuleEffect, RuleView, SimulationBody, SimulationView,
    TriedRule,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::{Map, Value};

use self::condition::{condition, equality, object};
use super::fields::{columns, field, items};
use super::grant::Grant;
use super::leading::{self, FormationArgument, FormationFilter};
use super::output::{Column, Format};
use super::{Connection, Exit, Failure, credential_files, output};

/// Arguments of `rule`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Add a rule
    Create(RuleOptions),
    /// List rules in evaluation order
    #[command(mut_arg(
        leading::FIRST,
        leading::help("Only the rules that apply to this formation")
    ))]
    List(FormationFilter),
    /// Show a rule
    Get {
        /// Rule ID or label
        rule: String,
    },
    /// Change a rule; omitted options stay as they are
    Update(Box<update::Arguments>),
    /// Replace a rule entirely; omitted options are reset to their defaults
    Replace {
        /// Rule ID or label
        rule: String,
        #[command(flatten)]
        options: RuleOptions,
    },
    /// Delete a rule. Devices that it admitted are not affected
    Delete {
        /// Rule ID or label
        rule: String,
    },
    /// Evaluate each rule against a credential or raw claims, without enrolling a device
    Simulate(SimulationInput),
}

#[derive(Args, Debug)]
struct RuleOptions {
    /// Claim that must equal or contain a value, such as realm_access.roles=pilot; if repeated, all must match
    #[arg(long = "claim", value_name = "PATH=VALUE", value_parser = equality, required_unless_present = "when")]
    claims: Vec<RuleCondition>,
    /// JSON condition that must hold in addition to any --claim
    #[arg(long, value_name = "JSON", value_parser = object)]
    when: Option<Map<String, Value>>,
    /// Deny matching devices instead of admitting them
    #[arg(long, conflicts_with_all = ["tier", "permissions", "valid_for"])]
    deny: bool,
    #[command(flatten)]
    grant: Grant,
    /// Priority; lower numbers are evaluated first [default: 100]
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
}

impl RuleOptions {
    fn body(self) -> Result<RuleBody, Failure> {
        Ok(RuleBody {
            when: Some(condition(self.claims, self.when)?),
            claim_key: None,
            claim_value: None,
            effect: if self.deny { RuleEffect::Deny } else { RuleEffect::Allow },
            tier: (!self.deny).then_some(self.grant.tier),
            permissions: self.grant.permission_bits(),
            certificate_validity_ms: self.grant.valid_for,
            priority: self.priority,
            app_id: self.formation,
            idp_id: self.provider,
            label: self.label.unwrap_or_default(),
        })
    }
}

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("proof").required(true)))]
struct SimulationInput {
    #[command(flatten)]
    formation: FormationArgument,
    /// Raw claims as JSON
    #[arg(long, value_name = "JSON", value_parser = object, group = "proof")]
    claims: Option<Claims>,
    /// File with a token from a provider, or - for standard input
    #[arg(long, value_name = "FILE", group = "proof")]
    provider_token: Option<PathBuf>,
    /// SAML response or assertion, as XML or base64
    #[arg(long, value_name = "FILE", group = "proof")]
    assertion: Option<PathBuf>,
    /// PEM client certificate, followed by its intermediates
    #[arg(long, value_name = "FILE", group = "proof")]
    certificate: Option<PathBuf>,
    /// Provider of the credential or claims
    #[arg(long, value_name = "ID")]
    provider: Option<String>,
}

impl SimulationInput {
    fn body(self) -> Result<SimulationBody, Failure> {
        let token = self.provider_token.as_deref().map(credential_files::text).transpose()?;
        Ok(SimulationBody {
            app_id: self.formation.id(),
            idp_id: self.provider,
            claims: self.claims,
            token: token.as_deref().cloned(),
            assertion: self.assertion.as_deref().map(credential_files::assertion).transpose()?,
            certificate: self
                .certificate
                .as_deref()
                .map(credential_files::certificates)
                .transpose()?,
        })
    }
}

const COLUMNS: &[Column] = columns! { RuleView:
    ("RULE", rule_id),
    ("PRIORITY", priority),
    ("EFFECT", effect),
    ("TIER", tier),
    ("PERMISSIONS", permissions),
    ("FORMATION", app_id),
    ("PROVIDER", idp_id),
    ("LABEL", label),
    ("WHEN", summary),
};
const VERDICT_COLUMNS: &[Column] = columns! { TriedRule:
    ("RULE", rule.rule_id),
    ("EFFECT", rule.effect),
    ("TIER", rule.tier),
    ("VERDICT", verdict),
    ("DECIDES", decides),
    ("MISSING", missing_claims),
    ("WHEN", rule.summary),
};
const DECISION_COLUMNS: &[Column] = columns! { SimulationView:
    ("NAME", name),
    ("DECISION", reason),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable. A simulation that denies the device exits with
/// [`Exit::Failed`].
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = &*context.org(arguments.org).await?;
    let mut verb = arguments.verb;
    if let Verb::Create(options) | Verb::Replace { options, .. } = &mut verb
        && let Some(provider) = &mut options.provider
    {
        *provider = context.provider_id(Some(org), provider).await?;
    }
    if let Verb::Simulate(input) = &mut verb
        && let Some(provider) = &mut input.provider
    {
        *provider = context.provider_id(Some(org), provider).await?;
    }
    let request = match verb {
        Verb::Create(options) => requests::create_rule(org, &options.body()?),
        Verb::Get { rule } => requests::get_rule(org, context.rule_id(org, &rule).await?),
        Verb::Replace { rule, options } => {
            requests::replace_rule(org, context.rule_id(org, &rule).await?, &options.body()?)
        }
        Verb::Update(changes) => changes.request(&context, org).await?,
        Verb::Delete { rule } => {
            return context
                .execute(requests::delete_rule(org, context.rule_id(org, &rule).await?))
                .await;
        }
        Verb::List(FormationFilter(formation)) => {
            let mut rules =
                items(context.client.list(requests::list_rules(org)).await?.json()).to_vec();
            if let Some(formation) = formation {
                context.check_formation(org, &formation).await?;
                rules.retain(|rule| {
                    field!(RuleView: app_id)
                        .decode(rule)
                        .flatten()
                        .is_none_or(|only| only == formation)
                });
            }
            return context.print_rows(COLUMNS, &rules);
        }
        Verb::Simulate(input) => {
            let request = requests::simulate_rules(org, &input.body()?);
            let result = context.client.send(request).await?.into_json();
            if context.format == Format::Table {
                let verdicts = field!(SimulationView: rules).items(&result);
                output::write(&(context.rows(VERDICT_COLUMNS, verdicts) + "\n"))?;
            }
            context.print_record(DECISION_COLUMNS, &result)?;
            return match field!(SimulationView: admitted).decode(&result) {
                Some(true) => Ok(()),
                _ => Err(Failure::new(Exit::Failed, "the device would not be admitted")),
            };
        }
    };
    context.show(request, COLUMNS).await
}

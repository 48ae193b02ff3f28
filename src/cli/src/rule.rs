//! `rule`: admission rules, which determine which provider credentials admit a device and what they grant.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Value, json};

use super::grant::Grant;
use super::output::{Column, Format};
use super::{Call, Connection, Exit, Failure, credential_files, output};

/// Arguments of `rule`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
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
    List,
    /// Show a rule
    Get {
        /// Rule ID
        rule: String,
    },
    /// Replace a rule entirely; omitted options are reset to their defaults
    Replace {
        /// Rule ID
        rule: String,
        #[command(flatten)]
        options: RuleOptions,
    },
    /// Delete a rule. Devices that it admitted are not affected
    Delete {
        /// Rule ID
        rule: String,
    },
    /// Evaluate each rule against a credential or raw claims, without enrolling a device
    Simulate(SimulationInput),
}

#[derive(Args, Debug)]
struct RuleOptions {
    /// Claim that must equal or contain a value, such as realm_access.roles=pilot; if repeated, all must match
    #[arg(long = "claim", value_name = "PATH=VALUE", value_parser = equality, required_unless_present = "when")]
    claims: Vec<Value>,
    /// JSON condition that must hold in addition to any --claim
    #[arg(long, value_name = "JSON", value_parser = object)]
    when: Option<Value>,
    /// Deny matching devices instead of admitting them
    #[arg(long, conflicts_with_all = ["tier", "permissions", "valid_for"])]
    deny: bool,
    #[command(flatten)]
    grant: Grant,
    /// Priority; lower numbers are evaluated first [default: 100]
    #[arg(long)]
    priority: Option<u32>,
    /// Limit the rule to one formation
    #[arg(long, value_name = "APP")]
    formation: Option<String>,
    /// Limit the rule to credentials from one provider
    #[arg(long, value_name = "ID")]
    provider: Option<String>,
    /// Description of the rule
    #[arg(long)]
    label: Option<String>,
}

impl RuleOptions {
    fn body(self) -> Value {
        let conditions: Vec<_> = self.claims.into_iter().chain(self.when).collect();
        json!({
            "when": if let [only] = &conditions[..] { only.clone() } else { json!({"all": conditions}) },
            "effect": if self.deny { "deny" } else { "allow" },
            "tier": (!self.deny).then(|| self.grant.tier.wire()),
            "permissions": self.grant.permission_bits(),
            "certificate_validity_ms": self.grant.valid_for,
            "priority": self.priority,
            "app_id": self.formation,
            "idp_id": self.provider,
            "label": self.label.unwrap_or_default(),
        })
    }
}

#[derive(Args, Debug)]
#[command(group(ArgGroup::new("proof").required(true)))]
struct SimulationInput {
    /// Formation that the device would enroll in
    formation: String,
    /// Raw claims as JSON
    #[arg(long, value_name = "JSON", value_parser = object, group = "proof")]
    claims: Option<Value>,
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
    fn body(self) -> Result<Value, Failure> {
        Ok(json!({
            "app_id": self.formation,
            "idp_id": self.provider,
            "claims": self.claims,
            "token": self.provider_token.as_deref().map(credential_files::text).transpose()?.as_deref(),
            "assertion": self.assertion.as_deref().map(credential_files::assertion).transpose()?,
            "certificate": self.certificate.as_deref().map(credential_files::certificates).transpose()?,
        }))
    }
}

fn equality(text: &str) -> Result<Value, &'static str> {
    let (claim, value) =
        text.split_once('=').ok_or("expected PATH=VALUE, such as groups=pilots")?;
    if claim.ends_with(['!', '<', '>', '~']) || value.starts_with('=') {
        return Err("only a single = is supported here; use --when for other comparisons");
    }
    Ok(json!({"claim": claim.trim(), "equals": value.trim()}))
}

fn object(text: &str) -> Result<Value, String> {
    serde_json::from_str(text)
        .map(Value::Object)
        .map_err(|error| format!("expected a JSON object: {error}"))
}

const COLUMNS: &[Column] = &[
    ("RULE", "/rule_id"),
    ("PRIORITY", "/priority"),
    ("EFFECT", "/effect"),
    ("TIER", "/tier"),
    ("PERMISSIONS", "/permissions"),
    ("FORMATION", "/app_id"),
    ("PROVIDER", "/idp_id"),
    ("LABEL", "/label"),
    ("WHEN", "/summary"),
];
const VERDICT_COLUMNS: &[Column] = &[
    ("RULE", "/rule/rule_id"),
    ("EFFECT", "/rule/effect"),
    ("TIER", "/rule/tier"),
    ("VERDICT", "/verdict"),
    ("DECIDES", "/decides"),
    ("MISSING", "/missing_claims"),
    ("WHEN", "/rule/summary"),
];
const DECISION_COLUMNS: &[Column] = &[("NAME", "/name"), ("DECISION", "/reason")];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable. A simulation that denies the device exits with
/// [`Exit::Failed`].
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let org = super::required_org(arguments.org.as_deref())?;
    let all = ["orgs", org, "policy-rules"];
    let one = |method, id: &str| Call::new(method, &["orgs", org, "policy-rules", id]);
    let call = match arguments.verb {
        Verb::Create(options) => Call::new(Method::POST, &all).body(options.body()),
        Verb::Get { rule } => one(Method::GET, &rule),
        Verb::Replace { rule, options } => one(Method::PUT, &rule).body(options.body()),
        Verb::Delete { rule } => {
            return Ok(session.client.call(one(Method::DELETE, &rule)).await.map(drop)?);
        }
        Verb::List => {
            let rules = session.client.list(Call::get(&all)).await?;
            return Ok(output::write(&session.rows(COLUMNS, &rules))?);
        }
        Verb::Simulate(input) => {
            let result =
                session.client.call(one(Method::POST, "simulate").body(input.body()?)).await?.body;
            if let (Format::Table, Some(verdicts)) = (session.format, result["rules"].as_array()) {
                output::write(&(session.rows(VERDICT_COLUMNS, verdicts) + "\n"))?;
            }
            output::write(&session.record(DECISION_COLUMNS, &result))?;
            let denied = || Failure::new(Exit::Failed, "the device would not be admitted");
            return (result["admitted"] == true).then_some(()).ok_or_else(denied);
        }
    };
    let rule = session.client.call(call).await?.body;
    Ok(output::write(&session.record(COLUMNS, &rule))?)
}

//! `audit forward`: forwards an audit chain to an external destination.

use clap::Subcommand;
use peat_gateway_api_types::{
    CredentialNames, ForwardingAnswer, ForwardingBody, ForwardingPatch, SinkSpec,
};
use peat_gateway_client::{Request, Response, requests};
use peat_gateway_config::Process;
use serde_json::{Value, json};

use crate::fields::columns;
use crate::input::invalid;
use crate::kept_credentials::GivenCredentials;
use crate::output::Column;
use crate::sink::destination::Destination;
use crate::{Context, Exit, Failure};

/// Sink options that apply only to documents.
const FOR_DOCUMENTS: [&str; 15] = [
    "formations",
    "collections",
    "kinds",
    "key_prefixes",
    "order",
    "attempts_max",
    "unwrap_value",
    "device_time",
    "payload",
    "drop_fields",
    "hash_fields",
    "clear_redaction",
    "envelope",
    "postgres",
    "schema",
];

#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// Forward the chain from its first entry, or replace all settings; without --credentials-file, the credentials stay
    #[command(mut_args = hide_if_for_documents)]
    Set {
        #[command(flatten)]
        destination: Box<Destination>,
        /// Forward only checkpoints
        #[arg(long)]
        checkpoints_only: bool,
        /// Forward the chains of all organizations along with the cluster's
        #[arg(long)]
        all_chains: bool,
    },
    /// Change the forwarding; omitted options stay as they are
    #[command(mut_args = hide_if_for_documents)]
    Update {
        #[command(flatten)]
        destination: Box<Destination>,
        /// Forward only checkpoints
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        checkpoints_only: Option<bool>,
        /// Forward the chains of all organizations along with the cluster's
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        all_chains: Option<bool>,
    },
    /// Show the destination, forwarding progress and any failure
    Show,
    /// Stop forwarding
    Delete,
}

const COLUMNS: &[Column] = columns! { ForwardingAnswer:
    ("DESTINATION", forwarding?.sink_type),
    ("CHECKPOINTS ONLY", forwarding?.checkpoints_only),
    ("ALL CHAINS", forwarding?.all_chains),
    ("FORWARDED THROUGH", forwarding?.forwarded_through),
    ("FAILURE", forwarding?.failure),
    ("NEW SIGNING SECRET", signing_secret),
};

fn hide_if_for_documents(option: clap::Arg) -> clap::Arg {
    let is_hidden = FOR_DOCUMENTS.contains(&option.get_id().as_str());
    option.hide(is_hidden)
}

impl Verb {
    pub(super) async fn run(self, context: &Context, org: Option<&str>) -> Result<(), Failure> {
        let show = || {
            org.map_or_else(requests::get_cluster_audit_forwarding, requests::get_audit_forwarding)
        };
        let response = match self {
            Verb::Set { destination, checkpoints_only, all_chains } => {
                let is_complete = destination.has_all_credentials();
                let sink = spec(*destination, None)?;
                let body = ForwardingBody {
                    sink_type: sink.sink_type.expect("a new sink has a destination"),
                    credentials: sink.credentials,
                    checkpoints_only,
                    all_chains,
                };
                match context.client.call(show()).await?.forwarding {
                    Some(stored) => {
                        replace(context, org, body, is_complete, stored.revision).await?
                    }
                    None => context.client.send(set_request(org, &body)).await?,
                }
            }
            Verb::Update { destination, checkpoints_only, all_chains } => {
                let stored = context.client.call(show()).await?.forwarding.ok_or_else(|| {
                    Failure::new(
                        Exit::NotFound,
                        "the chain isn't forwarded; start with `audit forward set`",
                    )
                })?;
                let is_complete = destination.has_all_credentials();
                let sink = spec(*destination, Some(&json!(stored)))?;
                let mut patch = ForwardingPatch::default();
                if sink.credentials.is_some() {
                    let given =
                        GivenCredentials { credentials: sink.credentials.as_ref(), is_complete };
                    patch.keep_credentials =
                        given.to_keep(&context.client, list_request(org)).await?;
                }
                patch.sink_type = sink.sink_type;
                patch.credentials = sink.credentials;
                patch.checkpoints_only = checkpoints_only;
                patch.all_chains = all_chains;
                update(context, org, &patch, stored.revision).await?
            }
            Verb::Show => context.client.send(show()).await?,
            Verb::Delete => {
                let request = org.map_or_else(
                    requests::end_cluster_audit_forwarding,
                    requests::end_audit_forwarding,
                );
                return context.execute(request).await;
            }
        };
        context.print_record(COLUMNS, response.json())
    }
}

/// Replaces the settings at `revision`. Keeps the credentials that `body` omits, unless it `is_complete`.
async fn replace(
    context: &Context,
    org: Option<&str>,
    body: ForwardingBody,
    is_complete: bool,
    revision: u64,
) -> Result<Response<ForwardingAnswer>, Failure> {
    let given = GivenCredentials { credentials: body.credentials.as_ref(), is_complete };
    let Some(kept) = given.to_keep(&context.client, list_request(org)).await? else {
        let request = set_request(org, &body).if_match(Some(revision));
        return Ok(context.client.send(request).await?);
    };
    let mut patch = ForwardingPatch::default();
    patch.sink_type = Some(body.sink_type);
    patch.credentials = body.credentials;
    patch.keep_credentials = Some(kept);
    patch.checkpoints_only = Some(body.checkpoints_only);
    patch.all_chains = Some(body.all_chains);
    update(context, org, &patch, revision).await
}

/// Updates the settings at `revision`.
async fn update(
    context: &Context,
    org: Option<&str>,
    patch: &ForwardingPatch,
    revision: u64,
) -> Result<Response<ForwardingAnswer>, Failure> {
    let request = match org {
        Some(org) => requests::update_audit_forwarding(org, patch),
        None => requests::update_cluster_audit_forwarding(patch),
    };
    Ok(context.client.send(request.if_match(Some(revision))).await?)
}

fn set_request(org: Option<&str>, body: &ForwardingBody) -> Request<ForwardingAnswer> {
    match org {
        Some(org) => requests::set_audit_forwarding(org, body),
        None => requests::set_cluster_audit_forwarding(body),
    }
}

fn list_request(org: Option<&str>) -> Request<CredentialNames> {
    org.map_or_else(
        requests::get_cluster_audit_forwarding_credential_names,
        requests::get_audit_forwarding_credential_names,
    )
}

/// Returns the settings of a destination, which may have no options for documents.
fn spec(destination: Destination, stored: Option<&Value>) -> Result<SinkSpec, Failure> {
    if destination.affects_delivery() {
        let text =
            "a chain is forwarded in full and in order; omit filters, --order and --attempts-max";
        return Err(Failure::new(Exit::Usage, text));
    }
    let sink = destination.spec(stored, &Process)?;
    if sink.name.is_some() || sink.unwrap_value.is_some() {
        return Err(invalid("--name and --unwrap-value apply only to sinks"));
    }
    if sink.device_time.is_some() {
        return Err(invalid("--device-time applies only to sinks"));
    }
    if sink.payload.is_some() || sink.redact.is_some() {
        return Err(invalid(
            "--payload, --drop-field, --hash-field and --clear-redaction apply only to sinks",
        ));
    }
    if let Some(options) = &sink.options {
        return Err(invalid(format!("these options apply only to sinks: {}", json!(options))));
    }
    Ok(sink)
}

//! `offboard` and `scim`: ending a person's access, by hand or from the identity provider.

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::PersonQuery;
use peat_gateway_api_types::{
    OffboardingBody, OffboardingView, ScimTokenBody, ScimTrust, ScimTrustPatch, ScimView,
    SubjectKind, TokenView, UnmatchedPerson,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::Value;

use super::Arguments;
use crate::fields::{columns, field, items};
use crate::output::{self, Column, Format};
use crate::{Connection, Context, Exit, Failure, durations, exit_of};

/// Arguments of `offboard`.
#[derive(Args, Debug)]
pub struct Offboard {
    #[command(flatten)]
    connection: Connection,
    /// The user's name, as in role bindings, or sub: followed by the subject
    name: String,
    /// The provider that the user signs in with: ORG:ID, or ID for a platform provider
    #[arg(long)]
    provider: String,
    /// The provider's organization, instead of the ORG: prefix
    #[arg(long)]
    org: Option<String>,
    /// Revoke the enrollment tokens that the user created even if the cluster's upgrade isn't finished
    #[arg(long)]
    revoke_enrollment_tokens: bool,
}

#[derive(Subcommand, Debug)]
pub enum ScimVerb {
    /// Issue a provider's SCIM token and print it. This replaces the previous token
    Enable {
        /// Provider ID or display name, or ORG:ID
        provider: String,
        /// Lifetime of the token, such as 90d; defaults to 365 days
        #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
        valid_for: Option<u64>,
    },
    /// Show a provider's SCIM URL, and how many users and groups it has provisioned
    Show {
        /// Provider ID or display name, or ORG:ID
        provider: String,
    },
    /// List the people who have signed in or tried to, and whom no SCIM user matches
    Unmatched {
        /// Provider ID or display name, or ORG:ID
        provider: String,
    },
    /// Show or set how long the directory is trusted without a request, and who may sign in without a SCIM user
    Trust {
        /// Provider ID or display name, or ORG:ID
        provider: String,
        /// How long the directory's groups count after the provider's last request, such as 7d; at most 365 days
        #[arg(long = "for", value_name = "TIME", value_parser = durations::DAYS)]
        trusted_for: Option<u64>,
        /// Subject who may sign in without a SCIM user; can be repeated. Replaces the list; '' empties it
        #[arg(long, value_name = "SUBJECT")]
        exempt: Option<Vec<String>>,
    },
    /// Delete a provider's SCIM token, users and groups. Its users must sign in again, and their claims then decide
    Disable {
        /// Provider ID or display name, or ORG:ID
        provider: String,
    },
}

const REVOKED: &[Column] = columns! { OffboardingView:
    ("SESSIONS REVOKED", sessions),
    ("API TOKENS DELETED", api_tokens),
    ("APPROVALS DELETED", approvals),
    ("ROLE BINDINGS REMOVED", role_bindings),
};

const ENDPOINT: &[Column] = columns! { ScimView:
    ("ENABLED", enabled),
    ("URL", url),
    ("TOKEN EXPIRES", expires_at),
    ("USERS", users),
    ("GROUPS", groups),
};

const TRUST: &[Column] = columns! { ScimTrust:
    ("TRUSTED", trusted),
    ("TRUSTED FOR", trust_ms),
    ("TRUST ENDS", trusted_until),
    ("LAST REQUEST", contacted_at),
    ("EXEMPT", exempt),
};

const UNMATCHED: &[Column] = columns! { UnmatchedPerson:
    ("NAME", name),
    ("SUBJECT", subject),
    ("LAST SEEN", last_seen),
    ("DENIED", denied),
};

const TOKENS: &[Column] = columns! { TokenView:
    ("ENROLLMENT TOKEN", token_id),
    ("ORG", org_id),
    ("FORMATION", app_id),
    ("LABEL", label),
    ("EXPIRES", expires_at),
    ("REVOKED", revoked),
};

/// Returns `ORG:ID`, or the ID of a platform provider, for a provider's ID or display name.
async fn qualified(context: &Context, org: Option<&str>, text: &str) -> Result<String, Failure> {
    let id = context.provider_id(org, text).await?;
    Ok(match org {
        Some(org) if !id.contains(':') => format!("{org}:{id}"),
        _ => id,
    })
}

pub(crate) async fn offboard(
    Offboard { connection, name, provider, org, revoke_enrollment_tokens }: Offboard,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = context.optional_org(org).await?;
    let provider = qualified(&context, org.as_deref(), &provider).await?;
    let mut person = PersonQuery::default();
    person.provider = provider.clone();
    person.name = name.clone();
    let listed = context.client.send(requests::list_created_tokens().query(&person)).await;
    let may_hold_secrets = may_administer_platform(&context, &provider, &name).await;
    let request = requests::offboard_person(&OffboardingBody { provider, name });
    let mut revoked = context.client.send(request).await?.into_json();
    let mut tokens = match listed {
        Ok(tokens) => items(tokens.json()).to_vec(),
        // The gateway may predate the list.
        Err(error) if exit_of(&error) == Exit::NotFound && !revoke_enrollment_tokens => Vec::new(),
        Err(error) => {
            output::write(&context.record(REVOKED, &revoked))?;
            return Err(error.into());
        }
    };
    let mut result = Ok(());
    if revoked["revoked_enrollment_tokens"].is_u64() {
        tokens.iter_mut().for_each(|token| token["revoked"] = true.into());
    } else {
        eprintln!(
            "warning: until `peat-gateway cluster upgrade`, the user's role bindings remain; remove them with `role revoke`"
        );
        if revoke_enrollment_tokens {
            result = revoke_tokens(&context, &mut tokens).await;
        } else if !tokens.is_empty() {
            eprintln!(
                "warning: until then, the user's enrollment tokens still admit devices; pass --revoke-enrollment-tokens"
            );
        }
    }
    let mut table = String::new();
    match context.format {
        Format::Table if tokens.is_empty() => {}
        Format::Table => table = format!("\n{}", output::rows(Format::Table, TOKENS, &tokens)),
        Format::Json => revoked["enrollment_tokens"] = tokens.into(),
    }
    output::write(&(context.record(REVOKED, &revoked) + &table))?;
    if may_hold_secrets {
        eprintln!(
            "warning: if this user ever had the admin token, the prepared directory, the recovery file or root on a node, \
             replace the cluster's secrets with `peat-gateway prepare --from DIR --replace-secrets`"
        );
    }
    result
}

/// Whether the user has a role for the whole platform, or may have one through a group. The gateway can't know who has
/// copied its secrets, but these are the people who usually could.
async fn may_administer_platform(context: &Context, provider: &str, name: &str) -> bool {
    let listed = context.client.list(requests::list_bindings()).await;
    // A caller who can't list the platform's roles can't offboard its administrators either.
    let bindings = listed.and_then(|response| response.decode()).unwrap_or_default();
    bindings.iter().filter(|binding| binding.grant.org_id.is_none()).any(|binding| {
        let subject = &binding.subject;
        subject.provider == provider
            && (subject.kind != SubjectKind::Person
                || name.starts_with("sub:")
                || subject.name.eq_ignore_ascii_case(name))
    })
}

async fn revoke_tokens(context: &Context, tokens: &mut [Value]) -> Result<(), Failure> {
    for token in tokens {
        let [org, id] =
            [field!(TokenView: org_id), field!(TokenView: token_id)].map(|one| one.decode(token));
        let request = requests::revoke_token(org.unwrap_or_default(), id.unwrap_or_default());
        *token = context.client.send(request).await?.into_json();
    }
    Ok(())
}

pub(crate) async fn scim(
    Arguments { connection, org, verb }: Arguments<ScimVerb>,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = context.optional_org(org).await?;
    let (ScimVerb::Enable { provider, .. }
    | ScimVerb::Show { provider }
    | ScimVerb::Unmatched { provider }
    | ScimVerb::Trust { provider, .. }
    | ScimVerb::Disable { provider }) = &verb;
    let provider = qualified(&context, org.as_deref(), provider).await?;
    let text = match verb {
        ScimVerb::Enable { valid_for, .. } => {
            let body = ScimTokenBody { valid_for_ms: valid_for };
            let request = requests::issue_scim_token(provider, &body);
            let issued = context.client.send(request).await?.into_json();
            match (context.format, field!(ScimView: secret).decode(&issued).flatten()) {
                (Format::Table, Some(secret)) => format!("{secret}\n"),
                (_, Some(_)) => output::json(&issued),
                (_, None) => {
                    let message = "the response with the token was lost; run the command again";
                    return Err(Failure::new(Exit::Failed, message));
                }
            }
        }
        ScimVerb::Show { .. } => {
            let found = context.client.send(requests::get_scim(provider)).await?;
            context.record(ENDPOINT, &found.into_json())
        }
        ScimVerb::Unmatched { .. } => {
            let trust = context.client.send(requests::get_scim_trust(provider)).await?.into_json();
            return context.print_rows(UNMATCHED, field!(ScimTrust: unmatched).items(&trust));
        }
        ScimVerb::Trust { trusted_for: None, exempt: None, .. } => {
            return context.show(requests::get_scim_trust(provider), TRUST).await;
        }
        ScimVerb::Trust { trusted_for, exempt, .. } => {
            let mut patch = ScimTrustPatch::default();
            patch.trust_ms = trusted_for;
            patch.exempt =
                exempt.map(|all| all.into_iter().filter(|one| !one.is_empty()).collect());
            return context.show(requests::update_scim_trust(provider, &patch), TRUST).await;
        }
        ScimVerb::Disable { .. } => {
            return context.execute(requests::disable_scim(provider)).await;
        }
    };
    Ok(output::write(&text)?)
}

//! `context`: named sets of client options, one for each cluster that a user works with.

use clap::{Args, Subcommand};
use peat_gateway_client::Client;
use peat_gateway_config::Process;
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::ids::OrgId;
use serde_json::json;

use super::connection_text::{parse_token, split_urls};
use super::output::{self, Column};
use super::saved_contexts::{Contexts, SavedContext};
use super::{Connection, Exit, Failure, credential_files, read_ca_bundle};

/// Arguments of `context`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create or update a context from --url, --ca, --token-file (- for stdin) and --org; omitted options keep
    /// their values. The first context becomes the current one
    Set {
        /// Context name: letters, digits, '.', '_' and '-'
        #[arg(value_parser = context_name)]
        name: String,
        /// Organization ID for the commands that require one; an empty value removes it
        #[arg(long)]
        org: Option<String>,
    },
    /// Make a context the current one
    Use {
        /// Context name
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Use no context unless --context or PEAT_CONTEXT specifies one
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List the contexts, without their tokens
    List,
    /// Delete a context with its copy of the token
    Delete {
        /// Context name
        name: String,
    },
}

const COLUMNS: &[Column] = &[
    ("CONTEXT", "/name"),
    ("CURRENT", "/current"),
    ("URL", "/urls"),
    ("ORG", "/org"),
    ("TOKEN", "/has_token"),
    ("CA", "/ca"),
];

pub(crate) fn context_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |character: char| character.is_alphanumeric() || "._-".contains(character);
    if !text.is_empty() && text.chars().all(is_allowed) {
        Ok(text.to_owned())
    } else {
        Err("expected letters, digits, '.', '_' and '-'")
    }
}

/// Runs the subcommand. No node is contacted.
pub(super) fn run(Arguments { connection, verb }: Arguments) -> Result<(), Failure> {
    let mut all = Contexts::read(&Process)?;
    let not_found = |why| Failure::new(Exit::NotFound, why);
    match verb {
        Verb::List => {
            let row = |(name, context): (&String, &SavedContext)| {
                json!({
                    "name": name, "current": all.current.as_ref() == Some(name), "urls": context.urls,
                    "org": context.org, "has_token": context.token.is_some(), "ca": context.ca,
                })
            };
            let rows: Vec<_> = all.contexts.iter().map(row).collect();
            return Ok(output::write(&output::rows(connection.format(), COLUMNS, &rows))?);
        }
        Verb::Set { name, org } => {
            if all.contexts.is_empty() {
                all.current = Some(name.clone());
            }
            update(all.contexts.entry(name).or_default(), connection, org.as_deref())?;
        }
        Verb::Use { name, .. } => {
            name.as_deref().map(|name| all.get(name)).transpose().map_err(not_found)?;
            all.current = name;
        }
        Verb::Delete { name } => {
            all.get(&name).map_err(not_found)?;
            all.contexts.remove(&name);
            all.current.take_if(|current| *current == name);
        }
    }
    all.write(&Process)
}

/// Applies the specified options to a context. Variables are ignored, so that nothing is stored by accident.
fn update(context: &mut SavedContext, given: Connection, org: Option<&str>) -> Result<(), Failure> {
    let usage = |why: String| Failure::new(Exit::Usage, why);
    let token = match (given.token, given.token_file) {
        (Some(token), _) => Some(parse_token(&token)?),
        (None, Some(file)) => Some(parse_token(&credential_files::text(&file)?)?),
        (None, None) => None,
    };
    let urls = split_urls(&given.url.join(","));
    if !urls.is_empty() {
        if Client::builder(&urls).build()?.urls().iter().any(|url| url.password().is_some()) {
            return Err(usage("a context's URL can't contain a password; use --token-file".into()));
        }
        if context.token.is_some() && token.is_none() && !context.covers(&urls) {
            return Err(usage(
                "the context's token is for other URLs; pass --token-file again, or delete the context first".into(),
            ));
        }
        context.urls = urls;
    }
    if context.urls.is_empty() {
        return Err(usage("specify the URL of the new context: --url URL".into()));
    }
    if let Some(token) = token {
        context.token = Some(token.expose().to_owned());
    }
    if let Some(file) = given.ca {
        read_ca_bundle(&file)?;
        // Later commands run in other directories.
        context.ca = Some(std::path::absolute(file)?);
    }
    match org.map(trim) {
        None => {}
        Some("") => context.org = None,
        Some(org) => {
            OrgId::parse(org).map_err(|why| usage(format!("invalid --org: {why}")))?;
            context.org = Some(org.to_owned());
        }
    }
    Ok(())
}

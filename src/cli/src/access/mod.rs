//! `role`, `api-token`, `session` and `approval`: who may use the gateway.

pub(super) mod api_token;
pub(super) mod approval;
pub(super) mod role;
pub(super) mod session;

use clap::{Args, Subcommand};

use super::{Call, Connection};

/// Arguments of a command about access, with that command's verbs.
#[derive(Args, Debug)]
pub struct Arguments<Verb: Subcommand> {
    #[command(flatten)]
    connection: Connection,
    /// The organisation; without it, the whole platform
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

/// Returns the call that lists `/access/<what>`, of one organisation or of all.
fn listing(what: &str, org: Option<&str>) -> Call {
    let call = Call::get(&["access", what]);
    match org {
        Some(org) => call.query("org_id", org),
        None => call,
    }
}

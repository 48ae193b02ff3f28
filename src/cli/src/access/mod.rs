//! `role`, `api-token`, `session` and `approval`: access control.

pub(super) mod api_token;
pub(super) mod approval;
pub(super) mod role;
pub(super) mod session;

use clap::{Args, Subcommand};

use super::{Call, Connection};

/// Arguments shared by the access control commands, generic over their subcommands.
#[derive(Args, Debug)]
pub struct Arguments<Verb: Subcommand> {
    #[command(flatten)]
    connection: Connection,
    /// Organization; defaults to the whole platform
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

/// Returns the call that lists `/access/<what>` for one organization or for all of them.
fn listing(what: &str, org: Option<&str>) -> Call {
    let call = Call::get(&["access", what]);
    match org {
        Some(org) => call.query("org_id", org),
        None => call,
    }
}

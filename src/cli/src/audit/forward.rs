//! `audit forward`: forwards an audit chain to an external destination.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;

use super::of_chain;
use crate::connection::Session;
use crate::output::{self, Column};
use crate::sink::destination::Destination;
use crate::{Exit, Failure};

/// Sink options that apply only to documents.
const FOR_DOCUMENTS: [&str; 8] = [
    "formations",
    "collections",
    "kinds",
    "key_prefixes",
    "order",
    "attempts_max",
    "postgres",
    "schema",
];

#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// Forward the chain from its first entry, or replace the destination and its credentials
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
    /// Show the destination, forwarding progress and any failure
    Show,
    /// Stop forwarding
    Delete,
}

const COLUMNS: &[Column] = &[
    ("DESTINATION", "/forwarding/sink_type"),
    ("CHECKPOINTS ONLY", "/forwarding/checkpoints_only"),
    ("ALL CHAINS", "/forwarding/all_chains"),
    ("FORWARDED THROUGH", "/forwarding/forwarded_through"),
    ("FAILURE", "/forwarding/failure"),
    ("NEW SIGNING SECRET", "/signing_secret"),
];

fn hide_if_for_documents(option: clap::Arg) -> clap::Arg {
    let is_hidden = FOR_DOCUMENTS.contains(&option.get_id().as_str());
    option.hide(is_hidden)
}

impl Verb {
    pub(super) async fn run(self, session: &Session, org: Option<&str>) -> Result<(), Failure> {
        let call = |method| of_chain(method, org, &["forwarding"]);
        let call = match self {
            Verb::Set { destination, checkpoints_only, all_chains } => {
                let mut body = destination.body(None, &Process)?;
                if ["filter", "order", "attempts_max"].iter().any(|field| body.get(field).is_some())
                {
                    let text = "a chain is forwarded in full and in order; omit filters, --order and --attempts-max";
                    return Err(Failure::new(Exit::Usage, text));
                }
                body["checkpoints_only"] = checkpoints_only.into();
                body["all_chains"] = all_chains.into();
                call(Method::PUT).body(body)
            }
            Verb::Show => call(Method::GET),
            Verb::Delete => {
                return Ok(session.client.call(call(Method::DELETE)).await.map(drop)?);
            }
        };
        Ok(output::write(&session.record(COLUMNS, &session.client.call(call).await?.body))?)
    }
}

//! `ingress`: the state and the dead letters of commands that arrive over NATS.

use clap::{Args, Subcommand};
use peat_gateway_api_types::{CountView, IngressDeadLetterView, IngressSelectionBody, IngressView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::fields::{columns, field};
use super::output::Column;
use super::{Connection, Failure, Format, confirm, output};

/// Arguments of `ingress`.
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
    /// Show whether an organization's commands are being consumed
    Status,
    /// List the commands that failed permanently, oldest first
    DeadLetters,
    /// Run dead letters again, with the role of the ingress
    Replay(Selection),
    /// Delete dead letters permanently
    Discard {
        #[command(flatten)]
        selection: Selection,
        /// Don't ask for confirmation
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Args, Debug)]
struct Selection {
    /// ID of a dead letter, as shown by `dead-letters`
    #[arg(required_unless_present = "all")]
    id: Option<u64>,
    /// All dead letters of the organization
    #[arg(long, conflicts_with = "id")]
    all: bool,
}

const STATUS: &[Column] = columns! { IngressView:
    ("ENABLED", enabled),
    ("ROLE", role),
    ("QUEUED", queued),
    ("DEAD LETTERS", dead_letters),
    ("EVICTED", evicted),
};

const DEAD_LETTERS: &[Column] = columns! { IngressDeadLetterView:
    ("ID", id),
    ("FAILED AT", failed_at),
    ("SUBJECT", subject),
    ("PAYLOAD", payload),
    ("ATTEMPTS", attempts),
    ("CODE", code),
    ("MESSAGE", detail),
};

const COUNT: &[Column] = columns! { CountView: ("DEAD LETTERS", letters), };

/// Runs the subcommand.
///
/// # Errors
/// The operator declined, or the gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = context.org(arguments.org).await?;
    match arguments.verb {
        Verb::Status => {
            let status = context.client.send(requests::get_ingress(org)).await?.into_json();
            context.print_record(STATUS, &status)?;
            if context.format == Format::Table {
                for problem in field!(IngressView: problems).decode(&status).unwrap_or_default() {
                    output::write(&format!(
                        "Problem: {}\n",
                        output::full_cell(Some(&problem.into()))
                    ))?;
                }
            }
            Ok(())
        }
        Verb::DeadLetters => {
            context.list_in_order(requests::list_ingress_dead_letters(org), DEAD_LETTERS).await
        }
        Verb::Replay(Selection { id, all }) => {
            let request =
                requests::replay_ingress_dead_letters(org, &IngressSelectionBody { id, all });
            context.show(request, COUNT).await
        }
        Verb::Discard { selection: Selection { id, all }, yes } => {
            eprintln!("Discarded commands never take effect, and can't be replayed.");
            confirm::ask(yes)?;
            let request =
                requests::discard_ingress_dead_letters(org, &IngressSelectionBody { id, all });
            context.show(request, COUNT).await
        }
    }
}

//! `cluster clock`: resolves a jump of the cluster's clock.

use clap::Subcommand;
use peat_gateway_api_types::query::ClockResetQuery;
use peat_gateway_client::requests;

use super::{Context, Failure};

#[derive(Clone, Copy, Debug, Subcommand)]
pub(super) enum Verb {
    /// Confirm that the time is right; data is deleted by its age again
    Confirm,
    /// Set the cluster's clock back to the nodes' corrected time
    Reset {
        /// Reset even if no forward jump explains the difference; every expired credential stays expired
        #[arg(long)]
        force: bool,
    },
}

/// Runs the subcommand.
pub(super) async fn run(context: &Context, verb: Verb) -> Result<(), Failure> {
    let request = match verb {
        Verb::Confirm => requests::confirm_clock(),
        Verb::Reset { force } => {
            let mut query = ClockResetQuery::default();
            query.force = force.then_some(true);
            requests::reset_clock().query(&query)
        }
    };
    context.execute(request).await
}

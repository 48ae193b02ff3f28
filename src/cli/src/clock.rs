//! `cluster clock`: resolves a jump of the cluster's clock.

use clap::Subcommand;
use peat_gateway_client::requests;

use super::{Context, Failure};

#[derive(Clone, Copy, Debug, Subcommand)]
pub(super) enum Verb {
    /// Confirm that the time is right; data is deleted by its age again
    Confirm,
    /// Set the cluster's clock back to the nodes' corrected time
    Reset,
}

/// Runs the subcommand.
pub(super) async fn run(context: &Context, verb: Verb) -> Result<(), Failure> {
    let request = match verb {
        Verb::Confirm => requests::confirm_clock(),
        Verb::Reset => requests::reset_clock(),
    };
    context.execute(request).await
}

//! Shows the consequences of a command, such as the devices that it would disconnect, and asks for confirmation.

use std::io::{self, IsTerminal as _};

use clap::Args;
use peat_gateway_api_types::AffectedDevice;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_client::Request;
use serde_json::Value;

use super::fields::{columns, items};
use super::output::{self, Column, Format};
use super::{Context, Exit, Failure, exit_of};

const COLUMNS: &[Column] = columns! { AffectedDevice:
    ("FORMATION", app_id),
    ("DEVICE", node_id),
    ("ENDPOINT ID", endpoint_id),
    ("ADDRESSES", addresses),
    ("CONNECTED", connected),
    ("LAST SEEN", last_seen),
};

/// The option of commands that show their effects, and ask before they continue.
#[derive(Args, Debug)]
pub struct Confirm {
    /// Don't ask for confirmation
    #[arg(long, short)]
    pub(super) yes: bool,
}

impl Confirm {
    /// Fetches the devices with `preview`, and continues as [`Confirm::devices`].
    pub(super) async fn preview(
        &self,
        context: &Context,
        preview: Request<Vec<AffectedDevice>>,
    ) -> Result<bool, Failure> {
        match context.client.list(preview).await {
            Ok(devices) => self.devices(items(devices.json())),
            // The gateway may predate the preview, or the caller's role may allow only the action.
            Err(error) if matches!(exit_of(&error), Exit::NotFound | Exit::Forbidden) => Ok(false),
            // An incident may be why the preview fails, so it must not prevent a revocation.
            Err(error) => {
                eprintln!("warning: could not list the devices that this disconnects: {error}");
                ask(self.yes).map(|_| false)
            }
        }
    }

    /// Lists the devices on stderr, and returns whether the operator confirmed disconnecting them.
    /// Without a terminal there is no prompt, so that scripts don't hang.
    ///
    /// # Errors
    /// The operator declined.
    pub(super) fn devices(&self, devices: &[Value]) -> Result<bool, Failure> {
        if devices.is_empty() {
            return Ok(false);
        }
        eprint!("This disconnects:\n{}", output::rows(Format::Table, COLUMNS, devices));
        ask(self.yes)
    }
}

/// The options of commands whose changes can expose data, drop events or undo an operator's decision.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Warnings {
    /// Make a change although it exposes data, weakens security, drops events or files, or re-enables what an operator
    /// disabled. Without a terminal, such a change needs this option
    #[arg(long, short)]
    yes: bool,
    /// Fail on any warning, instead of asking
    #[arg(long)]
    fail_on_warning: bool,
}

impl Warnings {
    /// Whether the operator doesn't want to be asked anything.
    pub(crate) fn is_unattended(self) -> bool {
        self.yes || self.fail_on_warning
    }

    /// Prints the warnings of a dangerous change on stderr, and requires consent if there are any.
    ///
    /// # Errors
    /// As for [`Warnings::check`] and [`Warnings::require`].
    pub(crate) fn print_and_confirm(self, warnings: &[String]) -> Result<(), Failure> {
        for warning in warnings {
            eprintln!("warning: {}", replace_invisible(warning));
        }
        self.check(warnings.len())?;
        if warnings.is_empty() { Ok(()) } else { self.require() }
    }

    /// Fails if there are warnings and `--fail-on-warning` is set.
    pub(crate) fn check(self, count: usize) -> Result<(), Failure> {
        if count > 0 && self.fail_on_warning {
            let message = format!(
                "--fail-on-warning is set, and there are warnings ({count}); nothing was changed"
            );
            return Err(Failure::new(Exit::Rejected, message));
        }
        Ok(())
    }

    /// Calls [`require`] with `--yes`.
    pub(crate) fn require(self) -> Result<(), Failure> {
        require(self.yes)
    }

    /// Calls [`ask`] with `--yes`.
    pub(crate) fn ask(self) -> Result<(), Failure> {
        ask(self.yes).map(drop)
    }
}

/// Requires the operator's consent to a change that exposes data, weakens security, undoes a suspension, or deletes
/// stored data as a side effect. Nobody reads a script's warnings, so a script has to pass `--yes`.
///
/// # Errors
/// The operator declined, or can't be asked.
pub(super) fn require(yes: bool) -> Result<(), Failure> {
    if ask(yes)? {
        return Ok(());
    }
    let message = "this needs a confirmation, and there is no terminal; nothing was changed. To confirm, add --yes";
    Err(Failure::new(Exit::Rejected, message))
}

/// Asks whether to continue, unless `yes` is set or there is no terminal. Returns whether the operator confirmed.
/// This is for a command that does what its name says, such as revoking or deleting. Others use [`require`].
///
/// # Errors
/// The operator declined.
pub(super) fn ask(yes: bool) -> Result<bool, Failure> {
    if yes || !has_terminal() {
        return Ok(yes);
    }
    if offer("Continue?")? {
        Ok(true)
    } else {
        Err(Failure::new(Exit::Rejected, "canceled; nothing was changed"))
    }
}

/// Returns whether the operator accepts an optional step. Without a terminal, the step is left out.
pub(crate) fn offer(question: &str) -> Result<bool, Failure> {
    if !has_terminal() {
        return Ok(false);
    }
    eprint!("{question} [y/N] ");
    let mut reply = String::new();
    io::stdin().read_line(&mut reply)?;
    Ok(matches!(reply.trim().to_lowercase().as_str(), "y" | "yes"))
}

fn has_terminal() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

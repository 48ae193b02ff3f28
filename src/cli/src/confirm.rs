//! Lists the devices that a command would disconnect, and asks for confirmation.

use std::io::{self, IsTerminal as _};

use clap::Args;
use serde_json::Value;

use super::output::{self, Column, Format};
use super::{Call, Exit, Failure, Session};

const COLUMNS: &[Column] = &[
    ("FORMATION", "/app_id"),
    ("DEVICE", "/endpoint_id"),
    ("NODE", "/node_id"),
    ("ADDRESSES", "/addresses"),
    ("CONNECTED", "/connected"),
    ("LAST SEEN", "/last_seen"),
];

/// The option of commands that can disconnect devices.
#[derive(Args, Debug)]
pub(super) struct Confirm {
    /// Don't ask before disconnecting devices
    #[arg(long, short)]
    yes: bool,
}

/// Returns the request for the devices that an action on a formation would disconnect.
pub(super) fn affected_devices(org: &str, app: &str) -> Call {
    Call::get(&super::of_formation(org, app, &["affected-devices"]))
}

impl Confirm {
    /// Fetches the devices with `preview`, and continues as [`Confirm::devices`].
    pub(super) async fn preview(&self, session: &Session, preview: Call) -> Result<bool, Failure> {
        match session.client.list(preview).await {
            Ok(devices) => self.devices(&devices),
            // The gateway may predate the preview, or the caller's role may allow only the action.
            Err(error) if matches!(error.exit(), Exit::NotFound | Exit::Forbidden) => Ok(false),
            Err(error) => Err(error.into()),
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
        if self.yes || !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(self.yes);
        }
        eprint!("Continue? [y/N] ");
        let mut reply = String::new();
        io::stdin().read_line(&mut reply)?;
        match reply.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(true),
            _ => Err(Failure::new(Exit::Refused, "canceled; nothing was changed")),
        }
    }
}

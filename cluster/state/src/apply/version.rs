//! Reads the cluster's version, and rejects commands that need a newer one.

use super::overlay::Overlay;
use crate::command::Command;
use crate::query;
use crate::rejection::Message;
use crate::space::ReadError;
use crate::version_gates::FIRST_VERSION;

/// Returns the cluster's version.
pub(super) fn current(overlay: &Overlay<'_>) -> Result<u16, ReadError> {
    Ok(query::settings(overlay)?.map_or(FIRST_VERSION, |settings| settings.version))
}

/// Returns a rejection if a command needs a newer version than the cluster has.
///
/// The proposer also checks, but only this check sees the version at the entry's position in the log.
pub(super) fn check(
    overlay: &Overlay<'_>,
    command: &Command,
) -> Result<Option<Message>, ReadError> {
    let needed = command.minimum_version();
    if needed <= FIRST_VERSION || command.sets_version() {
        return Ok(None);
    }
    let version = current(overlay)?;
    Ok((needed > version).then_some(Message::VersionNotEnabled { needed, version }))
}

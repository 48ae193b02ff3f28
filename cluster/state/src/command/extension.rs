//! The commands that were added after version 8. [`Command`] is exhaustive, so it can't get more variants.

use minicbor::{Decode, Encode};

use super::version::LINKS_FROM;
use super::{ChangeLinks, Command, Fence, ReportLinks};
use crate::ids::OrgId;

/// The content of [`Command::Extension`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant's struct says what it does")]
pub enum Extension {
    // Client requests.
    #[n(0)]
    ChangeLinks(#[n(0)] ChangeLinks),
    // Leader-only commands.
    #[n(1)]
    ReportLinks(#[n(0)] ReportLinks),
}

impl Extension {
    /// Returns the organization that a client request targets; `None` for any other command.
    pub fn organization(&self) -> Option<&OrgId> {
        match self {
            Self::ChangeLinks(c) => Some(&c.org_id),
            Self::ReportLinks(_) => None,
        }
    }

    pub(super) fn fence(&self) -> Option<Fence> {
        match self {
            Self::ChangeLinks(_) => None,
            Self::ReportLinks(c) => Some(c.fence),
        }
    }

    pub(super) fn minimum_version(&self) -> u16 {
        match self {
            Self::ChangeLinks(_) | Self::ReportLinks(_) => LINKS_FROM,
        }
    }
}

impl From<Extension> for Command {
    fn from(extension: Extension) -> Self {
        Self::Extension(extension)
    }
}

//! The commands that were added after version 8. [`Command`] is exhaustive, so it can't get more variants.

use minicbor::{Decode, Encode};

use super::version::{LINKS_FROM, POLICIES_FROM};
use super::{
    ChangeDocument, ChangeLinks, Command, ContinueErasure, Fence, ReportLinks, SetApplicationKey,
    SetAuditRetention, SetPolicies, SetSinkDecoding, TrimAudit,
};
use crate::ids::OrgId;

/// The content of [`Command::Extension`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant's struct says what it does")]
pub enum Extension {
    // Client requests.
    #[n(0)]
    ChangeLinks(#[n(0)] ChangeLinks),
    #[n(2)]
    SetPolicies(#[n(0)] SetPolicies),
    #[n(3)]
    ChangeDocument(#[n(0)] ChangeDocument),
    #[n(4)]
    SetApplicationKey(#[n(0)] SetApplicationKey),
    #[n(5)]
    SetSinkDecoding(#[n(0)] SetSinkDecoding),
    #[n(6)]
    SetAuditRetention(#[n(0)] SetAuditRetention),
    // Leader-only commands.
    #[n(1)]
    ReportLinks(#[n(0)] ReportLinks),
    #[n(7)]
    ContinueErasure(#[n(0)] ContinueErasure),
    #[n(8)]
    TrimAudit(#[n(0)] TrimAudit),
}

impl Extension {
    /// Returns the organization that a client request targets; `None` for any other command.
    pub fn organization(&self) -> Option<&OrgId> {
        match self {
            Self::ChangeLinks(c) => Some(&c.org_id),
            Self::SetPolicies(c) => Some(&c.org_id),
            Self::ChangeDocument(c) => Some(&c.org_id),
            Self::SetApplicationKey(c) => Some(&c.org_id),
            Self::SetSinkDecoding(c) => Some(&c.org_id),
            Self::SetAuditRetention(c) => c.org_id.as_ref(),
            Self::ReportLinks(_) | Self::ContinueErasure(_) | Self::TrimAudit(_) => None,
        }
    }

    pub(super) fn fence(&self) -> Option<Fence> {
        match self {
            Self::ChangeLinks(_)
            | Self::SetPolicies(_)
            | Self::ChangeDocument(_)
            | Self::SetApplicationKey(_)
            | Self::SetSinkDecoding(_)
            | Self::SetAuditRetention(_) => None,
            Self::ContinueErasure(c) => Some(c.fence),
            Self::TrimAudit(c) => Some(c.fence),
            Self::ReportLinks(c) => Some(c.fence),
        }
    }

    pub(super) fn minimum_version(&self) -> u16 {
        match self {
            Self::ChangeLinks(_) | Self::ReportLinks(_) => LINKS_FROM,
            Self::SetPolicies(_)
            | Self::ChangeDocument(_)
            | Self::SetApplicationKey(_)
            | Self::SetSinkDecoding(_)
            | Self::SetAuditRetention(_)
            | Self::ContinueErasure(_)
            | Self::TrimAudit(_) => POLICIES_FROM,
        }
    }
}

impl From<Extension> for Command {
    fn from(extension: Extension) -> Self {
        Self::Extension(extension)
    }
}

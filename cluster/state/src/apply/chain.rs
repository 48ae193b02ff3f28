//! Stores the head of each audit chain, and the marks that point into a chain.
//!
//! ```text
//!  organization's row   organization ‖ chain head   while the organization exists
//!  separate row         chain head                  for the cluster and for deleted organizations
//! ```
//!
//! A request reads its organization's row anyway, so the audit entry needs no additional read. With a large
//! state, looking up two rows in SST files accounted for a third of the cost of a write.

use minicbor::Decoder;

use super::overlay::Overlay;
use crate::codec;
use crate::ids::OrgId;
use crate::keys;
use crate::query;
use crate::record::{AuditHead, AuditMark};
use crate::space::{ReadError, Reader, Space};

/// The head of a chain that is about to be advanced.
pub(super) struct ChainHead {
    /// The chain's head before the new entry.
    pub(super) head: AuditHead,
    key: Vec<u8>,
    location: HeadLocation,
}

enum HeadLocation {
    /// A separate row.
    Own,
    /// Appended to the organization's record, whose encoding is `bytes`.
    Organization {
        bytes: Vec<u8>,
        /// The head has been in a separate row, because the organization was deleted and is being
        /// re-created.
        leaves_own: bool,
    },
}

impl ChainHead {
    /// Reads the head of a chain; `None` selects the cluster's chain.
    pub(super) fn of(overlay: &Overlay<'_>, chain: Option<&OrgId>) -> Result<Self, ReadError> {
        // A chain's head has the same key as its organization.
        let key = keys::audit_head(chain);
        let row = match chain {
            Some(_) => overlay.get(Space::Organization, &key)?.map(split_head).transpose()?,
            None => None,
        };
        let organization = match row {
            Some((bytes, Some(head))) => {
                let location = HeadLocation::Organization { bytes, leaves_own: false };
                return Ok(Self { head, key, location });
            }
            row => row.map(|(bytes, _)| bytes),
        };
        let head = overlay.record(Space::AuditHead, &key)?;
        let location = match organization {
            Some(bytes) => HeadLocation::Organization { bytes, leaves_own: head.is_some() },
            None => HeadLocation::Own,
        };
        Ok(Self { head: head.unwrap_or_default(), key, location })
    }

    /// Stores the chain's new head.
    pub(super) fn move_to(
        self,
        overlay: &mut Overlay<'_>,
        head: &AuditHead,
    ) -> Result<(), ReadError> {
        match self.location {
            HeadLocation::Own => overlay.put_record(Space::AuditHead, self.key, head),
            HeadLocation::Organization { mut bytes, leaves_own } => {
                if leaves_own {
                    overlay.delete(Space::AuditHead, self.key.clone())?;
                }
                bytes.extend(codec::encode(head));
                overlay.put(Space::Organization, self.key, bytes)
            }
        }
    }
}

/// Splits the chain head off an organization's row, if present.
fn split_head(mut row: Vec<u8>) -> Result<(Vec<u8>, Option<AuditHead>), ReadError> {
    let mut decoder = Decoder::new(&row);
    decoder.skip().map_err(|error| query::corrupt(Space::Organization, error))?;
    let length = decoder.position();
    let head = row.get(length..).filter(|head| !head.is_empty()).map(codec::decode_exact);
    let head = head.transpose().map_err(|error| query::corrupt(Space::Organization, error))?;
    row.truncate(length);
    Ok((row, head))
}

/// Points a mark at an entry.
pub(super) fn set_mark(
    overlay: &mut Overlay<'_>,
    owner: Option<&OrgId>,
    mark: AuditMark<'_>,
    number: u64,
) -> Result<(), ReadError> {
    overlay.put_record(Space::AuditMark, keys::audit_mark(owner, mark), &number)
}

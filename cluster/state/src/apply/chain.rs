//! Stores the end of each audit chain, and the marks that point into a chain.
//!
//! ```text
//!  row of an organisation   organisation ‖ end of its chain       while it exists
//!  row of its own           end of the chain                      the cluster's, and those of organisations that are gone
//! ```
//!
//! A request reads its organisation's row anyway, so the audit entry costs no further read. In a
//! large state, finding two rows in table files was a third of a write's work.

use minicbor::Decoder;

use super::overlay::Overlay;
use crate::codec;
use crate::ids::OrgId;
use crate::keys;
use crate::record::{AuditHead, AuditMark};
use crate::space::{ReadError, Reader, Space};

/// The end of a chain, about to move.
pub(super) struct ChainEnd {
    /// The chain's end before the new entry.
    pub(super) head: AuditHead,
    key: Vec<u8>,
    place: Place,
}

enum Place {
    /// A row of its own.
    Own,
    /// Behind its organisation, whose bytes these are.
    Organization {
        bytes: Vec<u8>,
        /// The chain's end had a row of its own so far, because the organisation was deleted and is
        /// now created again.
        leaves_own: bool,
    },
}

impl ChainEnd {
    /// Reads the end of a chain; `None` names the cluster's chain.
    pub(super) fn of(overlay: &Overlay<'_>, chain: Option<&OrgId>) -> Result<Self, ReadError> {
        // A chain's head has the same key as its organisation.
        let key = keys::audit_head(chain);
        let row = match chain {
            Some(_) => overlay.get(Space::Organization, &key)?.map(cut_head).transpose()?,
            None => None,
        };
        let organization = match row {
            Some((bytes, Some(head))) => {
                let place = Place::Organization { bytes, leaves_own: false };
                return Ok(Self { head, key, place });
            }
            row => row.map(|(bytes, _)| bytes),
        };
        let head = overlay.record(Space::AuditHead, &key)?;
        let place = match organization {
            Some(bytes) => Place::Organization { bytes, leaves_own: head.is_some() },
            None => Place::Own,
        };
        Ok(Self { head: head.unwrap_or_default(), key, place })
    }

    /// Stores the chain's new end.
    pub(super) fn move_to(
        self,
        overlay: &mut Overlay<'_>,
        head: &AuditHead,
    ) -> Result<(), ReadError> {
        match self.place {
            Place::Own => overlay.put_record(Space::AuditHead, self.key, head),
            Place::Organization { mut bytes, leaves_own } => {
                if leaves_own {
                    overlay.delete(Space::AuditHead, self.key.clone())?;
                }
                bytes.extend(codec::encode(head));
                overlay.put(Space::Organization, self.key, bytes)
            }
        }
    }
}

/// Cuts the end of the chain off an organisation's row, if it is there.
fn cut_head(mut row: Vec<u8>) -> Result<(Vec<u8>, Option<AuditHead>), ReadError> {
    let damaged = |reason| ReadError::Decode { space: Space::Organization.name(), reason };
    let mut decoder = Decoder::new(&row);
    decoder.skip().map_err(|error| damaged(error.to_string()))?;
    let length = decoder.position();
    let head = row.get(length..).filter(|head| !head.is_empty()).map(codec::decode);
    let head = head.transpose().map_err(damaged)?;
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

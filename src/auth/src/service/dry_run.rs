//! Applies a command to a scratch copy of the state, so that a preview can't disagree with the real request.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::Overlay;
use peat_gateway_state::{EntryPosition, Envelope, Outcome, Reader, apply, codec};

use crate::service::Error;

/// The state around a command that was never proposed.
pub struct DryRun<'v> {
    /// The current state.
    pub before: &'v dyn Reader,
    /// The state that the command would leave.
    pub after: Overlay<'v>,
    /// What the command would return.
    pub outcome: Outcome,
}

impl<'v> DryRun<'v> {
    /// Applies a command as the entry after `index`, which is the one that `before` reflects.
    ///
    /// # Errors
    /// The rejection that `apply` would return. It has no audit entry, so the caller must count it.
    pub fn new(before: &'v dyn Reader, index: u64, envelope: &Envelope) -> Result<Self, Error> {
        // Client commands don't depend on the term.
        let position = EntryPosition { index: index + 1, term: 0, time_ms: unix_ms() };
        let mut after = Overlay::new(before);
        let applied =
            apply(&mut after, &position, &codec::encode(envelope)).map_err(Error::internal)?;
        match applied.outcome {
            Outcome::Rejected(rejection) => Err(Error { audited: false, ..rejection.into() }),
            outcome => Ok(Self { before, after, outcome }),
        }
    }
}

//! Lets the caller of a replay suspend or cancel it.

use crate::Error;

/// Called before each small unit of work. It may block, and fails if the work is no longer needed.
pub(crate) type Pace<'p> = &'p dyn Fn() -> Result<(), Error>;

/// The [`Pace`] of a read that has a thread of its own.
pub(crate) const UNPACED: Pace<'static> = &|| Ok(());

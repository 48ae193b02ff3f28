//! The current state of an Automerge document, without its history.
//!
//! ```text
//!  Change ──────────────► apply ─────────► Document ──► JSON, patches
//!    ▲ changes_after                        ▲    ▲
//!  SavedDocument ─────────► state ──────────┘    └────► checkpoint
//! ```
//!
//! An operation names the values that it overwrites, so merging needs only the values that are still visible,
//! and the order of each sequence's elements, including deleted ones. The cost of a change therefore doesn't
//! depend on the number of earlier changes or actors.
//!
//! [`State`] is either a [`Document`] or an Automerge document, and [`State::load`] chooses between them.
//!
//! A [`Document`] knows no hashes except its heads and roots. **The caller must apply each change exactly once, after
//! its dependencies.** Applying an old change again would restore the values that it wrote.

mod apply;
mod checkpoint;
mod chunks;
mod columns;
mod conflicts;
mod document;
mod edits;
mod encoding;
mod entry;
mod error;
mod framing;
mod json;
mod load;
mod lookup;
mod marks;
mod object;
mod output;
mod patches;
mod paths;
mod saved;
mod sequence;
mod state;
pub mod untrusted;
mod validate;
mod values;

pub use chunks::{changes_of, paced_changes_of};
pub use document::{Document, Head};
pub use error::{ApplyError, DecodeError};
pub use load::LONG_HISTORY_CHANGES;
pub use saved::SavedDocument;
pub use state::State;
pub use values::Written;

//! The responses that the `control` crate computes from the state, rather than copies from a single record.

mod audit;
mod backups;
mod completeness;
mod documents;
mod enrollment;
mod flow;
mod flow_history;
mod jobs;
mod nodes;
mod previews;
mod providers;
mod queries;
mod search;
mod sinks;
mod usage;
mod watch;

pub use audit::*;
pub use backups::*;
pub use completeness::*;
pub use documents::*;
pub use enrollment::*;
pub use flow::*;
pub use flow_history::*;
pub use jobs::*;
pub use nodes::*;
pub use previews::*;
pub use providers::*;
pub use queries::*;
pub use search::*;
pub use sinks::*;
pub use usage::*;
pub use watch::*;

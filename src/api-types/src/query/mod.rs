//! The query parameters of the HTTP API, in groups. A route accepts one or more groups.
//!
//! Every field is an `Option` that is omitted when it is `None`, so a client sends only what it sets. The server
//! applies the defaults, and checks ranges and combinations. A field's doc comment becomes the parameter's
//! description in the OpenAPI document.

mod access;
mod audit;
mod common;
mod devices;
mod documents;
mod events;
mod overview;

pub use access::*;
pub use audit::*;
pub use common::*;
pub use devices::*;
pub use documents::*;
pub use events::*;
pub use overview::*;

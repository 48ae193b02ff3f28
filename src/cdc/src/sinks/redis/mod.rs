//! The Redis sink: one stream entry per event.
//!
//! ```text
//!  id <sequence>-0    event_id <hex>    sequence <n>    event <JSON>    writer <sink and round>    position <n>
//! ```
//!
//! A script (`append.lua`) adds a whole batch in one step. The stream's newest entry says how far the sink got, so the server
//! itself drops what a new leader repeats.

#[cfg(feature = "redis")]
mod client;
mod config;

pub(crate) use config::RedisSink;

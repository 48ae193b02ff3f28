//! The Redis sink: one stream entry per event.
//!
//! ```text
//!  id <sequence>-0    event_id <hex>    sequence <n>    event <JSON>    writer <sink and round>    position <n>
//! ```
//!
//! A script (`append.lua`) appends a whole batch atomically. The stream's newest entry records the sink's
//! position, so the server itself drops events that a new leader redelivers.
//!
//! The checkpoint names the last entry that was acknowledged. The script appends nothing unless the stream has that
//! entry or can account for its deletion, so a later write never hides a loss. Everything is derived from the stream
//! itself, because the sink's user may have access to no other key.

mod address;
#[cfg(feature = "redis")]
mod checkpoint;
#[cfg(feature = "redis")]
mod client;
mod config;
#[cfg(feature = "redis")]
mod connection;
#[cfg(feature = "redis")]
mod connector;
#[cfg(feature = "redis")]
mod errors;
#[cfg(feature = "redis")]
mod sentinel;

pub(crate) use config::RedisSink;
pub(super) use config::{database, keep_user};

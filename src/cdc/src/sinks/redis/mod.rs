//! The Redis sink: one stream entry per event.
//!
//! ```text
//!  id <sequence>-0    event_id <hex>    sequence <n>    event <JSON>    writer <sink and round>    position <n>
//! ```
//!
//! A script (`append.lua`) appends a whole batch atomically. The stream's newest entry records the sink's
//! position, so the server itself drops events that a new leader redelivers.

#[cfg(feature = "redis")]
mod client;
mod config;

pub(crate) use config::RedisSink;

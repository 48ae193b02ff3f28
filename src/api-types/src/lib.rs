//! The requests and responses of the HTTP API, and the other formats that the server and its clients share.
//!
//! A type's name and doc comments become its schema in the OpenAPI document. Schema names are unique, so every
//! request and response type is exported from the crate root.

pub mod audit;
pub mod derived_names;
pub mod exact_json;
pub mod identity;
pub mod invisible_chars;
pub mod join;
pub mod labels;
mod natural_order;
pub mod query;
mod ranges;
pub mod statements;
mod strict;
pub mod times;

mod destinations;
mod known_words;
mod reports;
mod resources;
mod specs;

pub use destinations::*;
pub use natural_order::natural_key;
pub use ranges::{OutOfRange, check_ranges};
pub use reports::*;
pub use resources::*;
pub use specs::*;
pub use strict::{Checked, Strict, UnknownField};

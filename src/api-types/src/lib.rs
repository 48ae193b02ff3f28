//! The formats that the server and its clients share.

pub mod audit;
pub mod exact_json;
pub mod invisible_chars;
pub mod statements;

//! Every row is of one declared kind, and is removed as its declaration says.

mod pinned;
mod samples;

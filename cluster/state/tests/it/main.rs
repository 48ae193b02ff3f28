//! Tests of the replicated state: what it promises, shown on rows in memory.

mod access;
mod chains;
mod cursors;
mod delivery;
mod documents;
mod enrollment;
mod envelopes;
mod golden;
mod idempotency;
mod invariants;
mod journal;
mod keys;
mod letters;
mod membership;
mod overlay;
mod queries;
mod refusals;
mod requests;
mod restore;
mod samples;
mod sealing;
mod slots;
mod support;
mod versions;

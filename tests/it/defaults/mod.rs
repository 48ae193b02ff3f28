//! With default settings, nothing gives a wrong result, loses data or leaks.

mod confirmations;
mod listings;
mod local_users;
mod pending;
mod plaintext;
mod restores;
mod revocations;
mod sinks;

//! Chooses the record or device that each request targets.

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::issuer::Issuer;

/// Which records the clients work on.
#[derive(Clone, Copy, Debug)]
pub(super) enum Keys {
    /// Each client uses its own record.
    Own,
    /// Every client uses any of `record-0` to `record-(count - 1)`.
    Spread {
        /// The number of records that requests are spread over.
        count: usize,
    },
    /// All clients use the same record.
    One(&'static str),
    /// Each request enrolls a new device, regardless of the workload.
    Devices {
        /// A number that is unique to each load on a cluster.
        turn: u64,
        /// Signs a token for each device; `None` if the formation is open.
        issuer: Option<&'static Issuer>,
    },
}

impl Keys {
    /// Writes the key of a client's `number`-th request.
    pub(super) fn write(self, out: &mut String, client: usize, number: u64) {
        use std::fmt::Write as _;
        out.clear();
        let written = match self {
            Keys::Own => write!(out, "register-{client}"),
            Keys::One(key) => write!(out, "{key}"),
            Keys::Devices { turn, .. } => write!(out, "{turn}-{client}-{number}"),
            Keys::Spread { count } => {
                // The key depends only on the client and the request, so every system gets the same keys.
                let mixed = SplitMix64::seed_from_u64((client as u64) << 40 ^ number).next_u64();
                write!(out, "record-{}", mixed % count.max(1) as u64)
            }
        };
        written.expect("writing to a String can't fail");
    }
}

//! Chooses the record or device that each request targets.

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
                // Any deterministic mixing function will do; this is one step of SplitMix64.
                let mut mixed = (client as u64) << 40 ^ number;
                mixed = mixed.wrapping_add(0x9e37_79b9_7f4a_7c15);
                mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
                mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
                mixed ^= mixed >> 31;
                write!(out, "record-{}", mixed % count.max(1) as u64)
            }
        };
        written.expect("writing to a String can't fail");
    }
}

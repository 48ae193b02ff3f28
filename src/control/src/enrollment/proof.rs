//! Proof that a device that asks over HTTP has the key that is to be certified.
//!
//! The device signs the text that [`statement`] returns.
//! Over the mesh's own protocol the request itself is signed.

pub use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_mesh::certificate::signed_by;
use peat_gateway_state::ids::PublicKey;

use crate::{Error, Kind};

/// Most ms between a proof's time and the gateway's: 10 minutes. An older proof may be a replay.
pub const AGE_MAX_MS: u64 = 10 * 60 * 1000;

/// When a device signed, and its signature.
#[derive(Clone, Debug)]
pub struct Proof {
    /// Unix time in ms by the device's clock.
    pub timestamp_ms: u64,
    /// The Ed25519 signature of the text that [`statement`] returns.
    pub signature: [u8; 64],
}

/// A device's unchecked signature with the signed statement. The check belongs on a thread for busy
/// work.
pub(super) struct Claim {
    statement: String,
    key: PublicKey,
    proof: Proof,
}

impl Claim {
    pub(super) fn new(
        proof: &Proof,
        purpose: Purpose,
        (org, app): (&str, &str),
        node: &str,
        key: PublicKey,
    ) -> Self {
        let statement = statement(purpose, org, app, proof.timestamp_ms, node);
        Self { statement, key, proof: proof.clone() }
    }

    /// Checks the signature and its timestamp.
    ///
    /// # Errors
    /// `proof_refused`, or `proof_out_of_time` with the gateway's time, so that the device can sign again.
    pub(super) fn check(&self, now_ms: u64) -> Result<(), Error> {
        let Self { statement, key, proof } = self;
        if !signed_by(&key.0, statement.as_bytes(), &proof.signature) {
            let detail = format!(
                "the signature isn't the key's over the text '{statement}' (Ed25519, no line end)"
            );
            return Err(Error::new(Kind::Unauthenticated, "proof_refused", detail));
        }
        check_time(proof.timestamp_ms, now_ms)
    }
}

/// Checks that a signature's timestamp is close to the gateway's time.
///
/// # Errors
/// `proof_out_of_time` with the gateway's time, so that the device can sign again.
pub fn check_time(signed_at_ms: u64, now_ms: u64) -> Result<(), Error> {
    if signed_at_ms.abs_diff(now_ms) > AGE_MAX_MS {
        let detail = format!(
            "the proof is of {signed_at_ms}, here it is {now_ms} (Unix ms); sign again with this time"
        );
        return Err(Error::new(Kind::Unauthenticated, "proof_out_of_time", detail));
    }
    Ok(())
}

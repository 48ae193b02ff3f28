//! Proof of possession of the key to certify, for devices that send requests over HTTP.
//!
//! The device signs the text that [`statement`] returns.
//! In the mesh protocol, the request itself is signed.

use peat_gateway_api_types::statements::{Purpose, statement};
use peat_gateway_mesh::certificate::signed_by;
use peat_gateway_state::ids::PublicKey;

use crate::{Error, Kind};

/// Maximum difference between a proof's timestamp and the gateway's clock, in ms (10 minutes). An older proof
/// may be a replay.
pub const AGE_MAX_MS: u64 = 10 * 60 * 1000;

/// A device's signature and its timestamp.
#[derive(Clone, Debug)]
pub struct Proof {
    /// Unix time in ms, according to the device's clock.
    pub timestamp_ms: u64,
    /// The Ed25519 signature of the text that [`statement`] returns.
    pub signature: [u8; 64],
}

/// A device's unverified signature and the signed statement. Verify it on the CPU pool.
#[derive(Clone)]
pub(super) struct Claim {
    statement: String,
    key: PublicKey,
    proof: Proof,
}

impl Claim {
    pub(super) fn new(
        proof: &Proof,
        purpose: Purpose,
        org: &str,
        app: &str,
        node: &str,
        key: PublicKey,
    ) -> Self {
        let statement = statement(purpose, org, app, proof.timestamp_ms, node);
        Self { statement, key, proof: proof.clone() }
    }

    /// Verifies the signature and its timestamp.
    ///
    /// # Errors
    /// `proof_refused`, or `proof_out_of_time` with the gateway's time, so that the device can sign again.
    pub(super) fn check(&self, now_ms: u64) -> Result<(), Error> {
        let Self { statement, key, proof } = self;
        if !signed_by(&key.0, statement.as_bytes(), &proof.signature) {
            let detail = format!(
                "the signature is not valid for this key and the text '{statement}' (Ed25519, no trailing newline)"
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
            "the proof's timestamp is {signed_at_ms}, but the gateway's time is {now_ms} (Unix ms); sign again with the gateway's time"
        );
        return Err(Error::new(Kind::Unauthenticated, "proof_out_of_time", detail));
    }
    Ok(())
}

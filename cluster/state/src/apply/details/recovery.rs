//! The details of requests about rotations, relearning, the recovery log and the trust in a directory.

use crate::command::recovery::ChangeRecovery;
use crate::command::{Command, DirectoryChange, Relearned, TrustChange};
use crate::record::AuditDetail;
use crate::record::recovery::RecoveryFact;

pub(super) fn of_directory(change: &DirectoryChange) -> Vec<AuditDetail> {
    match change {
        DirectoryChange::Contact => Vec::new(),
        DirectoryChange::Configure { trust_ms, exempt } => {
            let exempt = exempt.iter().map(|subject| AuditDetail::new("exempt", subject));
            std::iter::once(AuditDetail::new("trust_ms", trust_ms)).chain(exempt).collect()
        }
    }
}

pub(super) fn of_trust(change: &TrustChange) -> Vec<AuditDetail> {
    match change {
        TrustChange::StartRotation(start) => vec![
            AuditDetail::new("rotation", if start.is_emergency { "emergency" } else { "started" }),
            AuditDetail::new("generation", start.genesis.record_version),
            AuditDetail::new("secret", start.previous_genesis.is_some()),
            AuditDetail::new("authority", start.previous_authority.is_some()),
            AuditDetail::new("reissued", start.reissued.len()),
        ],
        TrustChange::FinishRotation(generation) => {
            vec![
                AuditDetail::new("rotation", "finished"),
                AuditDetail::new("generation", generation),
            ]
        }
        TrustChange::Confirm(keys) => {
            keys.iter().map(|key| AuditDetail::new("public_key", key)).collect()
        }
        TrustChange::SetRenewalGrace(ms) => vec![AuditDetail::new("renewal_grace_ms", ms)],
    }
}

/// Returns the detail of a rotation whose caller supplied the new secret.
pub(super) fn chosen_secret(command: &Command) -> Option<AuditDetail> {
    let Command::ChangeTrust(trust) = command else { return None };
    let TrustChange::StartRotation(start) = &trust.change else { return None };
    start.is_secret_chosen.map(|is_chosen| AuditDetail::new("secret_chosen", is_chosen))
}

pub(super) fn of_relearned(signed: &Relearned) -> Vec<AuditDetail> {
    let (key, signed_at, reason) = match signed {
        Relearned::Certificate(signed) => (signed.subject, signed.issued_at, ""),
        Relearned::Revocation { subject, revoked_at, reason, .. } => {
            (*subject, *revoked_at, reason.as_str())
        }
    };
    vec![
        AuditDetail::new("relearned", true),
        AuditDetail::new("public_key", key),
        AuditDetail::new("signed_at", signed_at),
        AuditDetail::new("reason", reason),
    ]
}

pub(super) fn of_recovery(change: &ChangeRecovery) -> Vec<AuditDetail> {
    let record = match change {
        ChangeRecovery::Replay(record) => record,
        ChangeRecovery::ReplayAccess(record) => {
            return vec![AuditDetail::new("ended_at", record.order)];
        }
        ChangeRecovery::FinishReplay(written_at) => {
            return vec![AuditDetail::new("written_at", written_at)];
        }
        ChangeRecovery::AddPredecessor(cluster_id) => {
            let id = format!("{:032x}", u128::from_be_bytes(*cluster_id));
            return vec![AuditDetail::new("cluster", id)];
        }
        ChangeRecovery::AddDestination(_) | ChangeRecovery::Override => return Vec::new(),
    };
    match &record.fact {
        RecoveryFact::Rotation(rotation, ..) => vec![
            AuditDetail::new(
                "rotation",
                if rotation.is_in_progress() { "started" } else { "finished" },
            ),
            AuditDetail::new("generation", rotation.generation),
        ],
        RecoveryFact::Reissue(certificate) => {
            vec![AuditDetail::new("public_key", certificate.subject)]
        }
        RecoveryFact::Revocation(revocation) => vec![
            AuditDetail::new("public_key", revocation.subject),
            AuditDetail::new("revoked_by", &revocation.revoked_by),
            AuditDetail::new("reason", &revocation.reason),
        ],
        RecoveryFact::RevokedNode(_) => Vec::new(),
        RecoveryFact::Erasure(_, erased) => vec![
            AuditDetail::new("document", "erased"),
            AuditDetail::new("erased_at", erased.erased_at),
        ],
    }
}

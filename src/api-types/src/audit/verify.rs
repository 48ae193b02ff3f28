//! Verifies exported or forwarded entries without a gateway.
//!
//! Hashes detect tampering by someone who didn't recompute the chain. Signatures under a known key detect a
//! recomputed chain. Separately stored checkpoints also detect a chain that was truncated, or rewritten by a
//! holder of the key.

use std::collections::BTreeMap;

use peat_gateway_crypto::ed25519;
use peat_gateway_state::audit::entry_hash;
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::query::AuditFault;
use peat_gateway_state::record::{AuditAction, AuditEntry, AuditHead, Checkpoint};
use serde::{Serialize, Serializer};

use super::entry::{AuditEntryView, InvalidEntry};

/// The verification result for one chain.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The chain's name.
    pub chain: String,
    intact: bool,
    /// Number of the first entry in the files.
    first: u64,
    /// Number of valid entries, starting at `first`.
    entries: u64,
    head: Option<String>,
    signed_through: Option<u64>,
    /// Entries after the newest checkpoint, which only hashes protect.
    unsigned: u64,
    public_key: Option<String>,
    /// Checkpoints from other files that match the chain.
    witnesses: u64,
    broken_at: Option<u64>,
    /// Why verification failed, if it did.
    pub fault: Option<Fault>,
}

/// Why a chain failed verification. Serializes as its message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// An entry failed verification.
    #[error("entry {number} {fault}")]
    Entry {
        /// The entry's position in the chain.
        number: u64,
        /// What is wrong with the entry.
        fault: EntryFault,
    },
    /// A trusted key was given, but the entries contain no checkpoint that covers them.
    #[error("no checkpoint signs these entries; run `audit checkpoint` and export again")]
    Unsigned,
    /// Separately stored checkpoints were given, but none of them covers the entries.
    #[error("none of the given checkpoints covers these entries")]
    NotCovered,
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// Why an entry failed verification. The message completes "entry N …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryFault {
    /// The entry is malformed.
    #[error(transparent)]
    Invalid(#[from] InvalidEntry),
    /// The entry doesn't directly follow the last valid entry.
    #[error(
        "follows entry {last}: entries are missing or out of order, or the export was filtered"
    )]
    OutOfSequence {
        /// The number of the last valid entry.
        last: u64,
    },
    /// The entry's `previous` differs from the previous entry's hash.
    #[error("doesn't reference the hash of the previous entry")]
    Unlinked,
    /// The entry's content was changed after its hash was computed.
    #[error("was altered: its hash doesn't match its content")]
    Altered,
    /// The entry and its predecessor name different chains. No hash covers the name.
    #[error("follows an entry that names another chain: the `chain` of one of them was altered")]
    ChainRenamed,
    /// The checkpoint is malformed, or its signature doesn't verify.
    #[error("is a checkpoint with an invalid signature")]
    InvalidSignature,
    /// The checkpoint has a valid signature by an unexpected key.
    #[error("is signed by the key {found}, not by {expected}")]
    WrongKey {
        /// The key that signed the checkpoint.
        found: PublicKey,
        /// The trusted key, or else the key of the first checkpoint.
        expected: PublicKey,
    },
    /// The checkpoint signs an entry after the end of the export.
    #[error(
        "signs entry {signed}, but the export ends at {last}: the export is older or was truncated"
    )]
    Truncated {
        /// The number of the entry that the checkpoint signs.
        signed: u64,
        /// The number of the last entry in the export.
        last: u64,
    },
    /// The checkpoint signs a different hash than the exported entry has.
    #[error("signs a different entry {signed}: the chain was rewritten")]
    Rewritten {
        /// The number of the entry that the checkpoint signs.
        signed: u64,
    },
}

/// Verifies entries from any number of chains. Each chain's entries must be added in order.
pub struct Verifier {
    trusted_key: Option<PublicKey>,
    chains: BTreeMap<String, Chain>,
}

struct Chain {
    report: Report,
    /// The hash that precedes the first entry, followed by each entry's hash.
    hashes: Vec<Hash32>,
    /// The trusted key, or else the key of the first checkpoint.
    key: Option<PublicKey>,
}

impl Verifier {
    /// Starts a verification. If a key is given, every chain must have a checkpoint signed by it.
    pub fn new(trusted_key: Option<PublicKey>) -> Self {
        Self { trusted_key, chains: BTreeMap::new() }
    }

    /// Adds the next entry.
    pub fn add(&mut self, entry: AuditEntryView) {
        let chain = self.chains.entry(entry.chain.clone()).or_insert_with(|| Chain {
            report: Report {
                chain: entry.chain.clone(),
                first: entry.number.max(1),
                ..Report::default()
            },
            hashes: Vec::new(),
            key: self.trusted_key,
        });
        chain.apply_check(entry, Chain::extend);
    }

    /// Compares a separately stored checkpoint with the entries added so far. Ignores other kinds of entries.
    pub fn add_checkpoint(&mut self, entry: AuditEntryView) {
        if let Some(chain) = self.chains.get_mut(&entry.chain) {
            chain.apply_check(entry, |chain, entry| {
                chain.report.witnesses += u64::from(chain.check_signature(entry)?);
                Ok(())
            });
        }
    }

    /// Returns a report for each chain. With `needs_checkpoint`, a chain fails unless an external checkpoint covers it.
    pub fn finish(mut self, needs_checkpoint: bool) -> Vec<Report> {
        self.fail_renamed_chains();
        let finish = |Chain { mut report, hashes, key }| {
            if self.trusted_key.is_some() && report.signed_through.is_none() {
                report.fault.get_or_insert(Fault::Unsigned);
            }
            if needs_checkpoint && report.witnesses == 0 {
                report.fault.get_or_insert(Fault::NotCovered);
            }
            report.intact = report.fault.is_none();
            report.head = hashes.last().filter(|_| report.intact).map(Hash32::to_string);
            report.public_key = key.map(|key| key.to_string());
            report
        };
        self.chains.into_values().map(finish).collect()
    }

    /// Fails each chain that continues another, and that other chain. Altering `chain` in the first or last entries
    /// splits a chain into two parts that would each pass as a partial export.
    fn fail_renamed_chains(&mut self) {
        let mut renamed = Vec::new();
        for (name, chain) in &self.chains {
            let number = chain.report.first;
            let Some(previous) = chain.hashes.first() else { continue };
            let continued = self.chains.iter().find(|(_, other)| {
                other.report.first < number && other.hash_at(number - 1) == Some(*previous)
            });
            if let Some((other, _)) = continued {
                renamed.extend([(name.clone(), number), (other.clone(), number)]);
            }
        }
        for (name, number) in renamed {
            if let Some(Chain { report, .. }) = self.chains.get_mut(&name)
                && report.fault.is_none()
            {
                report.broken_at = Some(number);
                report.fault = Some(Fault::Entry { number, fault: EntryFault::ChainRenamed });
            }
        }
    }
}

impl Chain {
    /// Checks an entry, unless the chain is already broken.
    fn apply_check(
        &mut self,
        entry: AuditEntryView,
        check: impl FnOnce(&mut Self, &AuditEntry) -> Result<(), EntryFault>,
    ) {
        let number = entry.number;
        if self.report.fault.is_none()
            && let Err(fault) =
                entry.into_entry().map_err(EntryFault::from).and_then(|entry| check(self, &entry))
        {
            self.report.broken_at = Some(number);
            self.report.fault = Some(Fault::Entry { number, fault });
        }
    }

    fn extend(&mut self, entry: &AuditEntry) -> Result<(), EntryFault> {
        if self.hashes.is_empty() {
            self.hashes.push(if entry.number > 1 { entry.previous } else { Hash32::default() });
        }
        // Forwarding is at-least-once, so skip duplicates.
        if self.hash_at(entry.number).is_some_and(|known| known == entry_hash(entry)) {
            return Ok(());
        }
        let number = self.last();
        match AuditFault::of(
            entry,
            AuditHead { number, hash: self.hash_at(number).unwrap_or_default() },
        ) {
            None => {}
            Some(AuditFault::Missing) => return Err(EntryFault::OutOfSequence { last: number }),
            Some(AuditFault::Unlinked) => return Err(EntryFault::Unlinked),
            Some(_) => return Err(EntryFault::Altered),
        }
        if !self.check_signature(entry)? {
            self.report.unsigned += 1;
        }
        self.hashes.push(entry.hash);
        self.report.entries += 1;
        Ok(())
    }

    /// Returns whether the entry is a checkpoint that covers entries in the files.
    fn check_signature(&mut self, entry: &AuditEntry) -> Result<bool, EntryFault> {
        if entry.action != AuditAction::Checkpoint {
            return Ok(false);
        }
        let checkpoint = Checkpoint::of(entry)
            .filter(|checkpoint| is_signed(&self.report.chain, checkpoint))
            .ok_or(EntryFault::InvalidSignature)?;
        let key = *self.key.get_or_insert(checkpoint.public_key);
        if checkpoint.public_key != key {
            return Err(EntryFault::WrongKey { found: checkpoint.public_key, expected: key });
        }
        let AuditHead { number, hash } = checkpoint.head;
        match self.hash_at(number) {
            _ if number < self.report.first => Ok(false),
            None => Err(EntryFault::Truncated { signed: number, last: self.last() }),
            Some(found) if found != hash => Err(EntryFault::Rewritten { signed: number }),
            Some(_) => {
                if self.report.signed_through < Some(number) {
                    self.report.signed_through = Some(number);
                    self.report.unsigned = self.last() - number;
                }
                Ok(true)
            }
        }
    }

    fn last(&self) -> u64 {
        self.report.first - 1 + self.report.entries
    }

    fn hash_at(&self, number: u64) -> Option<Hash32> {
        let offset = number.checked_sub(self.report.first - 1)?;
        self.hashes.get(usize::try_from(offset).ok()?).copied()
    }
}

fn is_signed(chain: &str, checkpoint: &Checkpoint) -> bool {
    let statement = Checkpoint::statement(chain, checkpoint.head, checkpoint.signed_at);
    let mut signature = [0; ed25519::SIGNATURE_BYTES];
    hex::decode_to_slice(&checkpoint.signature, &mut signature).is_ok()
        && ed25519::verify(&checkpoint.public_key.0, statement.as_bytes(), &signature)
}

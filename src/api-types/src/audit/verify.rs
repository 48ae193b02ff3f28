//! Verifies exported or forwarded entries without a gateway.
//!
//! Hashes show a change by somebody who did not recompute the chain. Signatures under a known key show a recomputed chain.
//! Checkpoints that were kept elsewhere also show a chain that was cut short, or rewritten by a holder of the key.

use std::collections::BTreeMap;

use ed25519_dalek::{Signature, VerifyingKey};
use peat_gateway_state::audit::entry_hash;
use peat_gateway_state::ids::{Hash32, PublicKey};
use peat_gateway_state::query::AuditFault;
use peat_gateway_state::record::{AuditAction, AuditEntry, AuditHead, Checkpoint};
use serde::Serialize;

use super::entry::AuditEntryView;

/// What was found of one chain.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The chain's name.
    pub chain: String,
    intact: bool,
    /// Number of the first entry in the files.
    first: u64,
    /// Entries from `first` on that are as they must be.
    entries: u64,
    head: Option<String>,
    signed_through: Option<u64>,
    /// Entries after the newest checkpoint, which only hashes protect.
    unsigned: u64,
    public_key: Option<String>,
    /// Checkpoints from other files that agree with the chain.
    witnesses: u64,
    broken_at: Option<u64>,
    /// Why verification failed, if it did.
    pub fault: Option<String>,
}

/// Takes the entries of any number of chains, each chain in its order.
pub struct Verifier {
    trusted_key: Option<PublicKey>,
    chains: BTreeMap<String, Chain>,
}

struct Chain {
    report: Report,
    /// The hash before the first entry, then that of each entry.
    hashes: Vec<Hash32>,
    /// The trusted key, or else the key of the first checkpoint.
    key: Option<PublicKey>,
}

impl Verifier {
    /// Begins a verification. With a key, every chain needs a checkpoint that this key signed.
    pub fn new(trusted_key: Option<PublicKey>) -> Self {
        Self { trusted_key, chains: BTreeMap::new() }
    }

    /// Takes the next entry.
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
        chain.judge(entry, Chain::extend);
    }

    /// Compares a checkpoint that was kept elsewhere with the entries taken so far. Other entries are passed over.
    pub fn witness(&mut self, entry: AuditEntryView) {
        if let Some(chain) = self.chains.get_mut(&entry.chain) {
            chain.judge(entry, |chain, entry| {
                chain.report.witnesses += u64::from(chain.check_signature(entry)?);
                Ok(())
            });
        }
    }

    /// Returns a report for each chain. With `needs_witness`, a chain that no outside checkpoint covers has failed.
    pub fn finish(self, needs_witness: bool) -> Vec<Report> {
        let finish = |Chain { mut report, hashes, key }| {
            if self.trusted_key.is_some() && report.signed_through.is_none() {
                let fault =
                    "no checkpoint signs these entries; run `audit checkpoint` and export again";
                report.fault.get_or_insert_with(|| fault.to_owned());
            }
            if needs_witness && report.witnesses == 0 {
                report.fault.get_or_insert_with(|| {
                    "none of the given checkpoints is about these entries".to_owned()
                });
            }
            report.intact = report.fault.is_none();
            report.head = hashes.last().filter(|_| report.intact).map(Hash32::to_string);
            report.public_key = key.map(|key| key.to_string());
            report
        };
        self.chains.into_values().map(finish).collect()
    }
}

impl Chain {
    /// Checks an entry, unless the chain is broken already.
    fn judge(
        &mut self,
        entry: AuditEntryView,
        check: impl FnOnce(&mut Self, &AuditEntry) -> Result<(), String>,
    ) {
        let number = entry.number;
        if self.report.fault.is_none()
            && let Err(fault) =
                entry.stored().map_err(str::to_owned).and_then(|entry| check(self, &entry))
        {
            self.report.broken_at = Some(number);
            self.report.fault = Some(format!("entry {number} {fault}"));
        }
    }

    fn extend(&mut self, entry: &AuditEntry) -> Result<(), String> {
        if self.hashes.is_empty() {
            self.hashes.push(if entry.number > 1 { entry.previous } else { Hash32::default() });
        }
        // Forwarding delivers at least once.
        if self.hash_at(entry.number).is_some_and(|known| known == entry_hash(entry)) {
            return Ok(());
        }
        let number = self.last();
        match AuditFault::of(
            entry,
            AuditHead { number, hash: self.hash_at(number).unwrap_or_default() },
        ) {
            None => {}
            Some(AuditFault::Missing) => {
                return Err(format!(
                    "follows entry {number}: entries are missing or out of order, or the export was filtered"
                ));
            }
            Some(AuditFault::Unlinked) => {
                return Err("doesn't name the hash of the entry before".to_owned());
            }
            Some(_) => return Err("was altered: its hash is not that of its content".to_owned()),
        }
        if !self.check_signature(entry)? {
            self.report.unsigned += 1;
        }
        self.hashes.push(entry.hash);
        self.report.entries += 1;
        Ok(())
    }

    /// Returns whether the entry is a checkpoint that covers entries of the files.
    fn check_signature(&mut self, entry: &AuditEntry) -> Result<bool, String> {
        if entry.action != AuditAction::Checkpoint {
            return Ok(false);
        }
        let checkpoint = Checkpoint::of(entry)
            .filter(|checkpoint| is_signed(&self.report.chain, checkpoint))
            .ok_or("is a checkpoint whose signature is wrong")?;
        let key = *self.key.get_or_insert(checkpoint.public_key);
        if checkpoint.public_key != key {
            return Err(format!("is signed by the key {}, not by {key}", checkpoint.public_key));
        }
        let AuditHead { number, hash } = checkpoint.head;
        match self.hash_at(number) {
            _ if number < self.report.first => Ok(false),
            None => Err(format!(
                "signs entry {number}, but the export ends at {}: it is older, or was cut short",
                self.last()
            )),
            Some(found) if found != hash => {
                Err(format!("signs another entry {number}: the chain was rewritten"))
            }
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
        let place = number.checked_sub(self.report.first - 1)?;
        self.hashes.get(usize::try_from(place).ok()?).copied()
    }
}

fn is_signed(chain: &str, checkpoint: &Checkpoint) -> bool {
    let statement = Checkpoint::statement(chain, checkpoint.head, checkpoint.signed_at);
    let signature = hex::decode(&checkpoint.signature)
        .ok()
        .and_then(|bytes| Signature::from_slice(&bytes).ok());
    let key = VerifyingKey::from_bytes(&checkpoint.public_key.0).ok();
    key.zip(signature)
        .is_some_and(|(key, signature)| key.verify_strict(statement.as_bytes(), &signature).is_ok())
}

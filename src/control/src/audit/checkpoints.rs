//! Signs audit chains, on request and periodically on the leader.
//!
//! A round signs every organization's chain that has new entries, and signs the cluster's chain last. A new
//! leader can therefore tell from the cluster's last scheduled checkpoint when the next round is due, and an
//! interrupted round is due immediately.

use std::time::Duration;

use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_crypto::{ed25519, random};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::command::SignAudit;
use peat_gateway_state::ids::{OrgId, PublicKey};
use peat_gateway_state::record::{AuditAction, AuditEntry, AuditMark, Checkpoint, SealedSecret};
use peat_gateway_state::{Command, Envelope, Reader, keys, query};
use zeroize::Zeroizing;

use super::readable_chain;
use crate::store::Store;
use crate::{Call, Error, Reply, seal_domain};

/// Maximum delay before retrying a failed round.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Signs audit chains.
#[derive(Clone)]
pub struct Checkpoints {
    pub(crate) store: Store,
    pub(crate) keyring: Keyring,
}

impl Checkpoints {
    pub(crate) fn new(store: Store, keyring: Keyring) -> Self {
        Self { store, keyring }
    }

    /// Signs a chain immediately and returns the checkpoint. If the chain already ends with a checkpoint that
    /// covers all earlier entries, returns that one.
    pub async fn create(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<AuditEntryView>, Error> {
        let (mut snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        let chain = chain.org.as_ref();
        if has_unsigned(snapshot.reader(), chain)? {
            let signed = self.store.propose(call, self.checkpoint(chain).await?).await?;
            snapshot = self.store.read_since(signed.index).await?;
        }
        let entry = query::marked_entry(snapshot.reader(), chain, AuditMark::Checkpoint)?;
        let entry = entry.ok_or_else(|| Error::not_found("organization", chain_name(chain)))?;
        Ok(Reply { value: AuditEntryView::from_entry(chain, entry), index: snapshot.index() })
    }

    /// Leader task that signs the chains once per `interval`, indefinitely. Cancel-safe.
    pub async fn run_schedule(&self, interval: Duration) {
        let mut pause = self.until_first_round(interval).await.unwrap_or_default();
        loop {
            tokio::time::sleep(pause).await;
            pause = interval.min(RETRY_DELAY);
            match self.sign_all().await {
                Ok(()) => pause = interval,
                Err(error) => {
                    tracing::warn!(%error, "failed to sign the audit log; retrying")
                }
            }
        }
    }

    async fn until_first_round(&self, interval: Duration) -> Result<Duration, Error> {
        let snapshot = self.store.read_local().await?;
        let last_round = match query::marked_entry(snapshot.reader(), None, AuditMark::Checkpoint)?
        {
            // After an on-demand checkpoint, the time of the last scheduled round is unknown.
            Some(entry) => Some(entry).filter(|entry| entry.actor.request_id.is_empty()),
            None => query::audit_entry(snapshot.reader(), None, 1)?,
        };
        let age_ms = unix_ms().saturating_sub(last_round.map_or(0, |entry| entry.time));
        Ok(interval.saturating_sub(Duration::from_millis(age_ms)))
    }

    async fn sign_all(&self) -> Result<(), Error> {
        let unsigned = self.store.read_local().await?.read_long(|reader| {
            let mut chains = Vec::new();
            let moving = query::moving_organizations(reader)?;
            for org in query::audited_organizations(reader)? {
                if !moving.contains(&org) && has_unsigned(reader, Some(&org))? {
                    chains.push(Some(org));
                }
            }
            Ok(chains)
        });
        for chain in unsigned.await?.value.into_iter().chain([None]) {
            self.sign(chain.as_ref()).await?;
        }
        Ok(())
    }

    /// Returns the cluster's signing key; `None` before its first checkpoint.
    pub(crate) async fn signing_key(&self) -> Result<Option<ed25519::KeyPair>, Error> {
        let snapshot = self.store.read_local().await?;
        let Some(sealed) = query::audit_key(snapshot.reader())? else { return Ok(None) };
        let binding = key_binding(seal_domain(&snapshot)?);
        drop(snapshot);
        let seed = self.keyring.open(&binding, &sealed.envelope).await?;
        Ok(Some(ed25519::KeyPair::from_seed(seed.as_slice().try_into().map_err(Error::internal)?)))
    }

    /// Signs a chain as this node.
    pub(crate) async fn sign(&self, chain: Option<&OrgId>) -> Result<(), Error> {
        let command = self.checkpoint(chain).await?;
        self.store
            .propose_envelope(&Envelope::new(self.store.node_actor(), command))
            .await
            .map(drop)
    }

    /// Signs a chain's head. The cluster's first checkpoint generates the signing key.
    async fn checkpoint(&self, chain: Option<&OrgId>) -> Result<Command, Error> {
        let snapshot = self.store.read_local().await?;
        let head = query::audit_head(snapshot.reader(), chain)?;
        let binding = key_binding(seal_domain(&snapshot)?);
        drop(snapshot);
        let (key, new_key) = match self.signing_key().await? {
            Some(key) => (key, None),
            None => {
                let mut seed = Zeroizing::new([0; ed25519::SEED_BYTES]);
                random::fill(seed.as_mut_slice())
                    .map_err(|error| Error::internal(error.to_string()))?;
                let envelope = self.keyring.seal(&binding, seed.as_slice()).await?;
                (
                    ed25519::KeyPair::from_seed(&seed),
                    Some(SealedSecret { envelope, record_version: binding.version }),
                )
            }
        };
        let signed_at = unix_ms();
        let signature =
            key.sign(Checkpoint::statement(chain_name(chain), head, signed_at).as_bytes());
        let public_key = PublicKey(key.public_key());
        let checkpoint =
            Checkpoint { head, signed_at, public_key, signature: hex::encode(signature) };
        Ok(Command::SignAudit(SignAudit { org_id: chain.cloned(), checkpoint, new_key }))
    }
}

fn key_binding(seal_domain: [u8; 16]) -> Binding<'static> {
    Binding {
        seal_domain,
        org: "",
        kind: SecretKind::AuditKey,
        record: keys::AUDIT_SECRET,
        version: 1,
    }
}

/// Returns whether a chain has entries that no checkpoint covers, excluding the final checkpoint itself.
fn has_unsigned(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<bool, Error> {
    let closes = |entry: &AuditEntry| {
        entry.action == AuditAction::Checkpoint
            && Checkpoint::of(entry)
                .is_some_and(|checkpoint| checkpoint.head.hash == entry.previous)
    };
    Ok(!query::audit_entries(reader, chain, None, 1)?.iter().all(closes))
}

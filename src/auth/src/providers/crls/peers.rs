//! What nodes request from each other about CRLs: their state, imported indexes, and ledgers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use peat_gateway_api_types::{CrlReport, NodeCrls};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::Finding;
use peat_gateway_identity::certificate::{CrlStatus, CrlStore, ImportedCrl, Ledger};
use peat_gateway_state::ids::{NodeId, ScopedId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::store_key;
use crate::providers::cache::CachedProvider;
use crate::providers::{ProviderKind, Providers, no_provider};
use crate::{Call, Error, Reply};

/// A node that takes longer to report its state or its ledger is skipped.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for one chunk of an index, after which the copy starts again.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay after an index could not be stored, as when the disk budget is exhausted.
const COPY_RETRY_DELAY: Duration = Duration::from_secs(30);

/// The tag keeps these apart from other peer queries.
#[derive(Serialize, Deserialize)]
#[serde(tag = "crls", rename_all = "snake_case")]
enum Query {
    /// Returns `Result<Vec<CrlStatus>, String>`.
    Status { provider: String, min_index: u64 },
    /// Returns `Option<Inventory>`.
    Inventory { store: String, ledger_hash: String, missing: Vec<String> },
    /// Returns `Option<String>`: a chunk of the index in base64.
    Index { store: String, id: String, offset: u64 },
}

/// What a node has and the requesting node lacks.
#[derive(Serialize, Deserialize)]
struct Inventory {
    ledger: Option<Ledger>,
    imported: Vec<String>,
}

impl Providers {
    /// Returns the state of a certificate provider's CRLs on every node. Other kinds have none.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list_crls(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
    ) -> Result<Reply<CrlReport>, Error> {
        let Reply { value: provider, index } = self.get(call, org, id).await?;
        if provider.definition.protocol.kind() != ProviderKind::Certificate {
            return Ok(Reply { value: report(Vec::new()), index });
        }
        Ok(Reply { value: report(self.crls_of_members(&provider.record.name, index).await), index })
    }

    /// Reports the CRLs that other nodes lack.
    pub(in crate::providers) async fn check_crls_of_peers(
        &self,
        provider: &CachedProvider,
        index: u64,
    ) -> Vec<Finding> {
        let mut peers = self.store.named_members();
        peers.retain(|(id, _)| *id != self.store.node_id());
        let nodes =
            peers.into_iter().map(|(id, node)| self.crls_of(id, node, provider.name(), index));
        let mut findings = Vec::new();
        for NodeCrls { node, problem, crls } in join_all(nodes).await {
            findings.extend(problem.map(|problem| {
                let text = format!("the revocation lists on node {node} are unknown: {problem}");
                if provider.described.definition.imported_crls.is_empty() {
                    Finding::warning(text)
                } else {
                    Finding::failed(text)
                }
            }));
            let problems = crls.iter().filter(|crl| !crl.ok);
            findings.extend(
                problems.map(|crl| Finding::failed(format!("on node {node}, {}", crl.text()))),
            );
        }
        findings
    }

    pub(super) async fn crls_of_members(&self, name: &ScopedId, min_index: u64) -> Vec<NodeCrls> {
        let members = self.store.named_members().into_iter();
        join_all(members.map(|(id, node)| self.crls_of(id, node, name, min_index))).await
    }

    async fn crls_of(&self, id: NodeId, node: String, name: &ScopedId, min_index: u64) -> NodeCrls {
        let query = Query::Status { provider: name.to_string(), min_index };
        let response = self.query(id, &query, QUERY_TIMEOUT).await;
        let node = if node.is_empty() { id.to_string() } else { node };
        match response.unwrap_or_else(|| Err("the node did not respond".to_owned())) {
            Ok(crls) => NodeCrls { node, problem: None, crls },
            Err(problem) => NodeCrls { node, problem: Some(problem), crls: Vec::new() },
        }
    }

    /// Merges the other nodes' ledgers of a provider, and copies the imported CRLs that this node lacks.
    pub(super) async fn exchange(self, provider: Arc<CachedProvider>) {
        let Ok(store) = self.crls.of(&provider.described.record).await else { return };
        // This drops expired entries, and saves the ledger if an earlier attempt failed.
        store.merge(Ledger::default(), unix_ms()).await;
        let key = store_key(&provider.described.record);
        let mut missing = provider.described.definition.imported_crls.clone();
        missing.retain(|list| !store.has_imported(&list.id));
        let query = Query::Inventory {
            store: key.clone(),
            ledger_hash: store.ledger_hash(),
            missing: missing.iter().map(|list| list.id.clone()).collect(),
        };
        let mut peers: Vec<_> = self.store.named_members().into_iter().map(|(id, _)| id).collect();
        peers.retain(|id| *id != self.store.node_id());
        let queries =
            peers.iter().map(|id| self.query::<Option<Inventory>>(*id, &query, QUERY_TIMEOUT));
        let inventories = join_all(queries).await;
        let mut has_failed = false;
        for (peer, inventory) in peers.into_iter().zip(inventories) {
            let Some(Some(Inventory { ledger, imported })) = inventory else { continue };
            store.merge(ledger.unwrap_or_default(), unix_ms()).await;
            for list in missing.iter().filter(|list| imported.contains(&list.id)) {
                let read = |offset| self.read_index(peer, &key, &list.id, offset);
                if !store.has_imported(&list.id)
                    && let Err(error) = copy_index(&store, list, read).await
                {
                    tracing::warn!(provider = %provider.name(), %peer, %error, "failed to copy an imported CRL; retrying");
                    has_failed = true;
                }
            }
        }
        if has_failed {
            tokio::time::sleep(COPY_RETRY_DELAY).await;
        }
    }

    async fn read_index(
        &self,
        peer: NodeId,
        store: &str,
        id: &str,
        offset: u64,
    ) -> Option<Vec<u8>> {
        let query = Query::Index { store: store.to_owned(), id: id.to_owned(), offset };
        STANDARD.decode(self.query::<Option<String>>(peer, &query, CHUNK_TIMEOUT).await??).ok()
    }

    async fn query<T: DeserializeOwned>(
        &self,
        node: NodeId,
        query: &Query,
        timeout: Duration,
    ) -> Option<T> {
        let query = serde_json::to_string(query).ok()?;
        serde_json::from_str(&self.store.query_member(node, &query, timeout).await?).ok()
    }

    /// Responds to another node's query about CRLs, or returns `None` for any other query. May block.
    pub async fn respond_about_crls(&self, query: &str) -> Option<String> {
        let response = match serde_json::from_str(query).ok()? {
            Query::Status { provider, min_index } => {
                let statuses = self.local_crls(&provider, min_index).await;
                serde_json::to_string(&statuses.map_err(|error| error.detail))
            }
            Query::Inventory { store, ledger_hash, missing } => {
                serde_json::to_string(&self.crls.opened(&store).map(|store| Inventory {
                    ledger: (store.ledger_hash() != ledger_hash).then(|| store.ledger()),
                    imported: missing.into_iter().filter(|id| store.has_imported(id)).collect(),
                }))
            }
            Query::Index { store, id, offset } => {
                let chunk =
                    self.crls.opened(&store).and_then(|store| store.read_index(&id, offset));
                serde_json::to_string(&chunk.map(|chunk| STANDARD.encode(chunk)))
            }
        };
        response.ok()
    }

    async fn local_crls(&self, name: &str, min_index: u64) -> Result<Vec<CrlStatus>, Error> {
        let provider = self.cache.named(&self.store.read_since(min_index).await?, name)?;
        let provider = provider.ok_or_else(|| no_provider(name))?;
        Ok(self.certificate_checker(&provider).await?.crl_statuses(unix_ms()))
    }
}

pub(super) fn report(nodes: Vec<NodeCrls>) -> CrlReport {
    let ok = nodes.iter().all(|node| node.problem.is_none() && node.crls.iter().all(|crl| crl.ok));
    CrlReport { ok, nodes }
}

/// Copies an index into `store`. `read` returns the chunk at an offset.
pub(super) async fn copy_index<F: Future<Output = Option<Vec<u8>>>>(
    store: &Arc<CrlStore>,
    list: &ImportedCrl,
    read: impl Fn(u64) -> F,
) -> io::Result<()> {
    let (sender, chunks) = mpsc::channel(1);
    let send = async move {
        let mut offset = 0;
        while offset < list.index_bytes {
            let chunk = read(offset).await.filter(|chunk| !chunk.is_empty());
            let chunk = chunk.ok_or_else(|| io::Error::other("the node stopped responding"))?;
            offset += chunk.len() as u64;
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        io::Result::Ok(())
    };
    let (sent, written) = tokio::join!(send, store.clone().write_index(list.id.clone(), chunks));
    sent.and(written)
}

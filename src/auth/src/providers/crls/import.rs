//! Imports CRLs from files, and deletes them.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use peat_gateway_api_types::CrlReport;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity as identity;
use peat_gateway_identity::certificate::{Checker, CrlStore, ImportedCrl};
use peat_gateway_state::command::PutProvider;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::PROVIDER_SETTINGS_BYTES_MAX;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout, timeout_at};

use crate::access::Operation;
use crate::providers::manage::provider_name;
use crate::providers::verifier::CredentialVerifier;
use crate::providers::{Definition, Protocol, Providers, StoredProvider, no_provider};
use crate::{Call, Error, Kind, Reply};
/// An upload that delivers nothing for this long fails.
const UPLOAD_STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum duration of an upload, after which it fails.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3 * 3600);
/// How long the rest of a rejected upload is discarded, because many clients read the response only afterward.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an import waits for the other nodes to copy the CRLs, before it reports which ones haven't.
const COPY_WAIT: Duration = Duration::from_secs(15);
const COPY_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Number of attempts to record an import while the provider is being changed concurrently.
const ATTEMPTS_MAX: usize = 3;

impl Providers {
    /// Imports the DER or PEM CRLs in a stream. Each replaces an older import for the same certificates. Returns
    /// their state on each node.
    ///
    /// # Errors
    /// `not_found`, `wrong_provider_kind`, `invalid_crl`, `version_not_enabled`.
    pub async fn import_crls(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
        mut body: BoxStream<'static, Result<Vec<u8>, Error>>,
    ) -> Result<Reply<CrlReport>, Error> {
        let name = provider_name(call, Operation::ChangeProvider, org, id)?;
        let record =
            self.read_for_update(call, &name).await?.ok_or_else(|| no_provider(id))?.record;
        let provider = self.cache.of(record)?;
        let checker = self.certificate_checker(&provider).await?;
        let (sender, chunks) = mpsc::channel(4);
        let (uploaded, lists) =
            tokio::join!(upload(&mut body, sender), checker.import_crls(chunks, unix_ms()));
        let lists = uploaded.and_then(|()| lists.map_err(not_imported))?;

        let mut attempts = 1;
        let index = loop {
            let before = self.read_for_update(call, &name).await?;
            let before =
                before.filter(|now| now.record.created_at == provider.described.record.created_at);
            let before = before.ok_or_else(|| no_provider(id))?;
            let imported = merged(&before.definition.imported_crls, &lists)?;
            match self.put_imports(call, &before, imported).await {
                Err(error) if error.kind == Kind::PreconditionFailed && attempts < ATTEMPTS_MAX => {
                    attempts += 1;
                }
                put => break put?.index,
            }
        };
        let deadline = Instant::now() + COPY_WAIT;
        loop {
            let mut nodes = self.crls_of_members(&name, index).await;
            for node in &mut nodes {
                node.crls
                    .retain(|crl| lists.iter().any(|new| crl.crl_id.as_ref() == Some(&new.id)));
            }
            let is_copied =
                nodes.iter().flat_map(|node| &node.crls).all(|crl| crl.entries.is_some());
            if is_copied || Instant::now() >= deadline {
                return Ok(Reply { value: super::peers::report(nodes), index });
            }
            tokio::time::sleep(COPY_POLL_INTERVAL).await;
        }
    }

    /// Deletes an imported CRL. Certificates that were already rejected as revoked remain rejected.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete_crl(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
        crl_id: &str,
    ) -> Result<Reply<()>, Error> {
        let name = provider_name(call, Operation::ChangeProvider, org, id)?;
        let before = self.read_for_update(call, &name).await?.ok_or_else(|| no_provider(id))?;
        let mut imported = before.definition.imported_crls.clone();
        let is_named = |one: &mut ImportedCrl| one.id.eq_ignore_ascii_case(crl_id.trim());
        if imported.extract_if(.., is_named).count() == 0 {
            return Err(Error::not_found("imported CRL", crl_id));
        }
        Ok(self.put_imports(call, &before, imported).await?.map(drop))
    }

    async fn put_imports(
        &self,
        call: &Call,
        before: &StoredProvider,
        imported_crls: Vec<ImportedCrl>,
    ) -> Result<Reply<StoredProvider>, Error> {
        let definition = Definition { imported_crls, ..before.definition.clone() };
        let put = self.prepare_put(before.record.name.clone(), Some(before), &definition, None);
        let put =
            PutProvider { enabled: before.record.enabled, ends_sessions: false, ..put.await? };
        self.put(call, put).await
    }

    /// Turns `crls_pem` into imports if it doesn't fit in the settings. The returned store holds them until
    /// [`Providers::keep_staged`], because a new provider has no store yet.
    pub(in crate::providers) async fn stage_large_crls(
        &self,
        name: &ScopedId,
        definition: &mut Definition,
    ) -> Result<Option<Arc<CrlStore>>, Error> {
        let bytes = serde_json::to_vec(definition).map_err(Error::internal)?.len();
        let pem = match &mut definition.protocol {
            Protocol::Certificate(settings)
                if bytes > PROVIDER_SETTINGS_BYTES_MAX && !settings.crls_pem.is_empty() =>
            {
                std::mem::take(&mut settings.crls_pem)
            }
            _ => return Ok(None),
        };
        let verifier = CredentialVerifier::new(self, name, &definition.protocol, None)?;
        let checker: &Checker = verifier.certificate()?;
        let (sender, chunks) = mpsc::channel(1);
        sender.try_send(pem.into_bytes()).map_err(Error::internal)?;
        drop(sender);
        let lists = checker.import_crls(chunks, unix_ms()).await.map_err(not_imported)?;
        definition.imported_crls = merged(&definition.imported_crls, &lists)?;
        Ok(Some(checker.store()))
    }

    /// Moves staged CRLs into the store of the provider that now refers to them.
    pub(in crate::providers) async fn keep_staged(
        &self,
        staged: Option<Arc<CrlStore>>,
        provider: &StoredProvider,
    ) -> Result<(), Error> {
        let Some(staged) = staged else { return Ok(()) };
        let store = self.crls.of(&provider.record).await?;
        for list in
            provider.definition.imported_crls.iter().filter(|one| staged.has_imported(&one.id))
        {
            let read = |offset| std::future::ready(staged.read_index(&list.id, offset));
            super::peers::copy_index(&store, list, read).await.map_err(Error::internal)?;
        }
        Ok(())
    }
}

/// Passes a request body to the parser.
async fn upload(
    body: &mut BoxStream<'static, Result<Vec<u8>, Error>>,
    parser: mpsc::Sender<Vec<u8>>,
) -> Result<(), Error> {
    let deadline = Instant::now() + UPLOAD_TIMEOUT;
    while Instant::now() < deadline {
        let stalled_at = deadline.min(Instant::now() + UPLOAD_STALL_TIMEOUT);
        let Ok(chunk) = timeout_at(stalled_at, body.next()).await else { break };
        let Some(chunk) = chunk else { return Ok(()) };
        if parser.send(chunk?).await.is_err() {
            let discard = async { while let Some(Ok(_)) = body.next().await {} };
            timeout(DISCARD_TIMEOUT, discard).await.ok();
            return Ok(());
        }
    }
    Err(Error::new(Kind::Invalid, "unreadable_body", "the upload timed out; try again"))
}

/// Adds `new` to the imported CRLs, replacing older ones.
fn merged(old: &[ImportedCrl], new: &[ImportedCrl]) -> Result<Vec<ImportedCrl>, Error> {
    let mut all = old.to_vec();
    let mut new = new.to_vec();
    new.sort_by_key(|list| list.this_update_ms);
    for list in new {
        match all.iter_mut().find(|known| known.has_scope_of(&list)) {
            Some(known) if known.this_update_ms > list.this_update_ms => {
                return Err(invalid_crl(format!(
                    "a newer CRL of {} is already imported; to go back, delete that one first",
                    list.issuer
                )));
            }
            Some(known) => *known = list,
            None => all.push(list),
        }
    }
    if all.len() > ImportedCrl::MAX {
        let limit = ImportedCrl::MAX;
        return Err(invalid_crl(format!("a provider may have {limit} imported CRLs; delete one")));
    }
    Ok(all)
}

fn not_imported(error: identity::Error) -> Error {
    match error {
        identity::Error::Rejected(why) => invalid_crl(why),
        other => other.into(),
    }
}

fn invalid_crl(why: String) -> Error {
    Error::new(Kind::Invalid, "invalid_crl", format!("failed to import the CRL: {why}"))
}

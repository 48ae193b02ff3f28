//! Application keys, and reading documents with their encoded content as JSON. (ADR 0063)

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_api_types::query::AsOfQuery;
use peat_gateway_api_types::{ApplicationKeyView, DocumentView};
use peat_gateway_documents::AsOf;
use peat_gateway_keys::{Binding, SecretKind};
use peat_gateway_mesh::decode::{self, ApplicationKey, KEY_BYTES};
use peat_gateway_state::command::{Command, SetApplicationKey};
use peat_gateway_state::record::{Decoding, SealedSecret};
use peat_gateway_state::{Reader, keys, query};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::lifecycle::document_key;
use super::{Documents, ReadOptions};
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Kind, Reply, Snapshot, seal_domain};

/// The number of the most recently changed documents that a key is tried on.
const SAMPLED_DOCUMENTS_MAX: usize = 200;
/// Maximum stored size of a document in that sample, in bytes.
const SAMPLED_BYTES_MAX: u64 = 256 << 10;

/// An encrypted application key, and the cluster's encryption domain.
type SealedKey = ([u8; 16], SealedSecret);

impl Documents {
    /// Like [`Documents::get`], with decoded content. A decrypted read has an audit entry of its own. With a time in
    /// `as_of`, it ignores `options` and returns the version that was current then.
    ///
    /// # Errors
    /// `not_found`, `version_not_kept`, and `decryption_failed` if the formation's key is missing or wrong.
    pub async fn get_as_of(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: &str,
        rendering: (ReadOptions, Decoding),
        as_of: AsOfQuery,
    ) -> Result<Reply<DocumentView>, Error> {
        let (org, app) = ids;
        let (options, decoding) = rendering;
        let mut application_key = None;
        if decoding.decrypt {
            authorize(&call.caller, Operation::ExportCredentials, Resource::Formation(org, app))?;
            let scope = FormationRef::parse(org, app)?;
            let sealed = sealed_key(&self.store.read(call).await?, &scope)?;
            application_key = self.open_key(&scope, sealed).await?;
        }
        let read = self.with_document(call, org, app, key, decoding.decrypt, move |loaded| {
            as_of.at.map_or_else(
                || Ok(AsOf::Known(loaded.view(&options)?.into())),
                |at| loaded.view_at(at, as_of.clock.unwrap_or_default()),
            )
        });
        let Reply { value, index } = read.await?;
        let key = document_key(key)?;
        let mut reply = Reply { value: super::queries::known(value, app, &key)?, index };
        let rewrite = |content: &mut Box<RawValue>| {
            let decrypt = |()| decode::decrypt(content.get().as_bytes(), application_key.as_ref());
            let plaintext = decoding.decrypt.then_some(()).map_or(Ok(None), decrypt)?;
            let text = plaintext.as_deref().unwrap_or_else(|| content.get());
            let record = decoding
                .records
                .then(|| decode::record(key.collection(), text.as_bytes()))
                .flatten();
            if let Some(decoded) =
                record.or(plaintext).and_then(|text| RawValue::from_string(text).ok())
            {
                *content = decoded;
            }
            Ok::<_, decode::DecryptError>(())
        };
        rewrite(&mut reply.value.content).map_err(|error| {
            let detail = format!(
                "failed to decrypt {key}: {error}; set the key with `formation application-key set`"
            );
            Error::new(Kind::Conflict, "decryption_failed", detail)
        })?;
        // An alternative may have been written under an earlier key, and then stays encrypted.
        let versions = reply.value.versions.iter_mut().flatten();
        versions
            .filter_map(|version| version.content.as_mut())
            .for_each(|content| _ = rewrite(content));
        Ok(reply)
    }

    /// Returns whether a formation has an application key, and tries it on recent documents.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn application_key(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<ApplicationKeyView>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        self.try_key(self.store.read(call).await?, FormationRef::parse(org, app)?).await
    }

    /// Stores a formation's application key, which is in base64, or removes it.
    ///
    /// # Errors
    /// `not_found`, `invalid_body`, `version_not_enabled`.
    pub async fn set_application_key(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: Option<&str>,
    ) -> Result<Reply<ApplicationKeyView>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ExportCredentials, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let mut sealed = None;
        if let Some(key) = key {
            let bytes = STANDARD
                .decode(key.trim())
                .ok()
                .map(Zeroizing::new)
                .filter(|bytes| bytes.len() == KEY_BYTES);
            let detail = format!(
                "the key must be {KEY_BYTES} bytes in base64, as in peat-node's PEAT_NODE_ENCRYPTION_KEY"
            );
            let bytes = bytes.ok_or_else(|| Error::field("invalid_body", "/key", detail))?;
            let domain = seal_domain(&self.store.read_local().await?)?;
            let record = keys::application_key_record(&scope.app);
            let envelope = self.keyring.seal(&binding(domain, &scope, &record), &bytes).await?;
            sealed = Some(SealedSecret { envelope, record_version: 1 });
        }
        let command = SetApplicationKey::new((scope.org.clone(), scope.app.clone()), sealed);
        let index = self.store.propose(call, Command::SetApplicationKey(command)).await?.index;
        self.try_key(self.store.read_since(index).await?, scope).await
    }

    async fn open_key(
        &self,
        scope: &FormationRef,
        sealed: Option<SealedKey>,
    ) -> Result<Option<ApplicationKey>, Error> {
        let Some((domain, sealed)) = sealed else { return Ok(None) };
        let record = keys::application_key_record(&scope.app);
        let key = self.keyring.open(&binding(domain, scope, &record), &sealed.envelope).await?;
        Ok(ApplicationKey::new(&key))
    }

    async fn try_key(
        &self,
        snapshot: Snapshot,
        scope: FormationRef,
    ) -> Result<Reply<ApplicationKeyView>, Error> {
        let sealed = sealed_key(&snapshot, &scope)?;
        let key = self.open_key(&scope, sealed).await?;
        let sample = move |reader: &dyn Reader| {
            let mut newest = BTreeSet::new();
            query::scan_documents(
                reader,
                (&scope.org, &scope.app),
                "",
                None,
                &mut |document, head| {
                    newest.extend(
                        (!head.deleted && head.bytes <= SAMPLED_BYTES_MAX)
                            .then_some((head.last_modified, document)),
                    );
                    if newest.len() > SAMPLED_DOCUMENTS_MAX {
                        newest.pop_first();
                    }
                    true
                },
            )?;
            let mut view = ApplicationKeyView::default();
            view.configured = key.is_some();
            for (_, document) in newest {
                let stored = query::document_state(reader, &scope.org, &scope.app, &document)?;
                let Some(Ok(state)) = stored.as_ref().map(peat_gateway_cdc::content::state) else {
                    continue;
                };
                match decode::decrypt(state.content_text().as_bytes(), key.as_ref()) {
                    Ok(plaintext) => view.readable += u64::from(plaintext.is_some()),
                    Err(_) => view.unreadable += 1,
                }
            }
            Ok(view)
        };
        snapshot.read_long(sample).await
    }
}

fn sealed_key(snapshot: &Snapshot, scope: &FormationRef) -> Result<Option<SealedKey>, Error> {
    scope.formation(snapshot)?;
    let sealed = query::application_key(snapshot.reader(), &scope.org, &scope.app)?;
    sealed.map(|sealed| Ok((seal_domain(snapshot)?, sealed))).transpose()
}

fn binding<'b>(seal_domain: [u8; 16], scope: &'b FormationRef, record: &'b str) -> Binding<'b> {
    Binding { seal_domain, org: scope.org.as_str(), kind: SecretKind::Genesis, record, version: 1 }
}

//! Merges changes into the forwarding of an audit chain. Only the gateway can, because clients can't read credentials.

use peat_gateway_api_types::ForwardingPatch;
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::query;
use peat_gateway_state::record::{Forwarding, ForwardingSettings};

use super::forwarding::{AuditForwarding, ForwardingStatus, authorize_change};
use super::readable_chain;
use crate::sinks::kept_credentials::StoredCredentials;
use crate::sinks::sink_credentials;
use crate::{Call, Error, Reply};

impl AuditForwarding {
    /// Returns the names of the credentials with which a chain is forwarded.
    ///
    /// # Errors
    /// `key_provider_unavailable`, because the names are encrypted along with the values.
    pub async fn credential_names(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<Vec<&'static str>>, Error> {
        let (snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        let index = snapshot.index();
        let (credentials, _) = self.decrypt_credentials_in(snapshot, chain.org.as_ref()).await?;
        Ok(Reply { value: credentials.names(), index })
    }

    /// Changes a chain's forwarding, and keeps what `patch` omits.
    ///
    /// # Errors
    /// `not_found` if the chain isn't forwarded; `invalid_credentials` if a new destination would lose them unasked;
    /// `credentials_required` if it would receive kept ones.
    pub async fn update(
        &self,
        call: &Call,
        org: Option<&str>,
        patch: ForwardingPatch,
        expected_revision: Option<u64>,
    ) -> Result<Reply<ForwardingStatus>, Error> {
        let owner = authorize_change(call, org)?;
        let stored =
            query::forwarding(self.store.read_linearizable(0).await?.reader(), owner.as_ref())?;
        let Forwarding { settings: old, revision, .. } =
            stored.ok_or_else(|| Error::not_found("forwarding of", chain_name(owner.as_ref())))?;
        let sink_type = patch.sink_type.map(|new| Settings::from(new).stored());
        let settings = ForwardingSettings {
            sink_type: sink_type.unwrap_or_else(|| old.sink_type.clone()),
            checkpoints_only: patch.checkpoints_only.unwrap_or(old.checkpoints_only),
            all_chains: patch.all_chains.unwrap_or(old.all_chains),
        };
        let (mut kept, _) = self.decrypt_credentials(owner.as_ref(), Some(revision)).await?;
        let expected_revision = expected_revision.or(Some(revision));
        let given = patch.credentials.map(sink_credentials);
        if let Some(names) = &patch.keep_credentials {
            let before = Settings::read(&old.sink_type).map_err(Error::internal)?;
            // `set` moves a password out of the URL. Here, only the resulting address matters.
            let mut after = Settings::read(&settings.sink_type).map_err(Error::internal)?;
            after.kind_mut().normalize(&mut Some(kept.clone()));
            let stored = StoredCredentials { credentials: &kept, settings: &before };
            let merged = stored.keep(names, given, &after)?;
            return self.set(call, org, settings, Some(merged), expected_revision).await;
        }
        // `set` keeps these by itself.
        kept.signing_secrets.clear();
        let kept = Some(kept).filter(|kept| *kept != SinkCredentials::default());
        let credentials = match given {
            Some(given) => Some(given),
            None if kept.is_none() || settings.sink_type == old.sink_type => kept,
            None => {
                let detail = "a new destination doesn't inherit the credentials; provide them again, or `{}` for none";
                return Err(Error::field("invalid_credentials", "/credentials", detail));
            }
        };
        self.set(call, org, settings, credentials, expected_revision).await
    }
}

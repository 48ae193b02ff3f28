//! The platform provider defined in the configuration. Each new leader stores the provider from its own
//! configuration, so all nodes agree even while a change is being rolled out, and the audit log records it.

use std::time::Duration;

use peat_gateway_config::Secret;
use peat_gateway_identity::oidc;
use peat_gateway_state::command::{ChangeAccess, PutProvider};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Grant, Grantee, Role};
use peat_gateway_state::{Actor, Envelope, query};

use super::{Definition, Protocol, Providers, StoredProvider, UsedFor};
use crate::Error;

/// The configured provider's ID.
const ID: &str = "sso";
/// The actor of these changes, which also distinguishes the configured binding from bindings made
/// by people.
const ACTOR: &str = "configuration";
/// Delay before retrying a failed change, for example during an unfinished upgrade.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// An OpenID provider as defined in the configuration.
#[derive(Clone, Debug)]
pub struct Configured {
    /// The provider's validated settings.
    pub settings: oidc::Settings,
    /// The client secret. A public client has none.
    pub secret: Option<Secret>,
    /// The group that administers the platform.
    pub admin_group: Option<String>,
}

impl Providers {
    /// Reconciles the stored provider and its admin group with the configuration, retrying until it succeeds.
    /// Runs on the leader.
    pub async fn store_configured(self) {
        let name = ScopedId { org: None, id: ID.to_owned() };
        let mut last_code = None;
        while let Err(error) = self.reconcile(&name).await {
            if self.settings.configured.is_some() && last_code.as_ref() != Some(&error.code) {
                tracing::warn!(%error, "failed to store the configured identity provider; retrying");
            }
            last_code = Some(error.code);
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn reconcile(&self, name: &ScopedId) -> Result<(), Error> {
        let snapshot = self.store.read_linearizable(0).await?;
        let stored =
            query::scoped(snapshot.reader(), name)?.map(StoredProvider::read).transpose()?;
        let bindings = query::bindings_at(snapshot.reader(), name)?;
        drop(snapshot);
        let put = self.configured_put(name, stored).await?;
        let mut changes: Vec<_> = put.into_iter().map(ChangeAccess::PutProvider).collect();

        let group = self.settings.configured.as_ref().and_then(|given| given.admin_group.as_ref());
        let mut missing = group.map(|group| Grantee::group(name.clone(), group.trim()));
        let grant = Grant { role: Role::PlatformAdmin, org_id: None, app_id: None };
        for binding in bindings.iter().filter(|binding| binding.grant == grant) {
            if missing.as_ref() == Some(&binding.grantee) {
                missing = None;
            } else if binding.stamp.changed_by == ACTOR {
                changes.push(ChangeAccess::WithdrawRole(binding.id()));
            }
        }
        changes.extend(missing.map(|grantee| ChangeAccess::GrantRole { grantee, grant }));

        let actor = Actor {
            principal: ACTOR.to_owned(),
            source: String::new(),
            request_id: String::new(),
            method: None,
        };
        for change in changes {
            self.store.propose_envelope(&Envelope::new(actor.clone(), change.into())).await?;
        }
        Ok(())
    }

    /// Returns the change that the stored provider needs, if any.
    async fn configured_put(
        &self,
        name: &ScopedId,
        stored: Option<StoredProvider>,
    ) -> Result<Option<PutProvider>, Error> {
        let Some(Configured { settings, secret, .. }) = &self.settings.configured else {
            let Some(stored) = stored.filter(|stored| stored.definition.from_configuration) else {
                return Ok(None);
            };
            // Disable instead of deleting, so that a setting missing on one node doesn't remove everyone's roles.
            let released = Definition { from_configuration: false, ..stored.definition.clone() };
            let put = self.prepare_put(name.clone(), Some(&stored), &released, None).await?;
            return Ok(Some(PutProvider { enabled: false, ..put }));
        };
        let wanted = Definition {
            display_name: "Single sign-on".to_owned(),
            used_for: vec![UsedFor::People],
            has_secret: secret.is_some(),
            from_configuration: true,
            imported_crls: Vec::new(),
            protocol: Protocol::Oidc(settings.clone()),
        };
        if let Some(stored) = stored.as_ref().filter(|stored| stored.definition == wanted) {
            let opened = self.decrypt_secret(stored).await?;
            if opened.as_deref().map(String::as_str) == secret.as_ref().map(Secret::expose) {
                return Ok(None);
            }
        }
        self.prepare_put(name.clone(), stored.as_ref(), &wanted, secret.as_ref()).await.map(Some)
    }
}

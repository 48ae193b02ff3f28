//! Reads and replaces a formation's collection policies, and previews what new ones delete. (ADR 0062)

use peat_gateway_api_types::{Effect, Impact, PoliciesBody, PoliciesView};
use peat_gateway_auth::service::DryRun;
use peat_gateway_state::command::{Command, SetPolicies};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::{
    ABSENCE_MS_DEFAULT, CollectionPolicies, CollectionPolicy, Document, Uptime,
};
use peat_gateway_state::{ReadError, Reader, query};

use super::Documents;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply, expiry_time};

impl Documents {
    /// Returns a formation's collection policies.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn policies(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<Reply<PoliciesView>, Error> {
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let stored = query::collection_policies(snapshot.reader(), &scope.org, &scope.app)?;
        Ok(Reply { value: view_of(stored), index: snapshot.index() })
    }

    /// Replaces a formation's collection policies.
    ///
    /// # Errors
    /// `not_found`, `invalid_settings`, `precondition_failed`, `version_not_enabled`. Policies that may delete stored
    /// documents need the permission to change retention, and fall under the two-person rule.
    pub async fn set_policies(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        body: &PoliciesBody,
    ) -> Result<Reply<PoliciesView>, Error> {
        let (command, has_defaults) =
            self.policies_command(call, org, app, expected_revision, body).await?;
        let mut view = PoliciesView::default();
        view.peat_defaults = has_defaults;
        view.policies = command.policies.iter().cloned().map(Into::into).collect();
        let index = self.store.propose(call, Command::SetPolicies(command)).await?.index;
        view.revision = index;
        Ok(Reply { value: view, index })
    }

    /// Returns the policies as [`Documents::set_policies`] would leave them, with what they would delete.
    ///
    /// # Errors
    /// As for the change.
    pub async fn preview_policies(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        body: &PoliciesBody,
    ) -> Result<Reply<PoliciesView>, Error> {
        let (command, _) = self.policies_command(call, org, app, expected_revision, body).await?;
        let scope = FormationRef::parse(org, app)?;
        let describe = move |run: DryRun<'_>| {
            let FormationRef { org, app, .. } = &scope;
            let change = PolicyChange {
                old: query::collection_policies(run.before, org, app)?,
                new: query::collection_policies(&run.after, org, app)?,
                uptime: query::uptime(run.before, org, app)?.unwrap_or_default(),
                now: expiry_time(run.before)?,
            };
            let effects = change.effects(run.before, &scope)?;
            let mut view = view_of(change.new);
            view.revision = change.old.revision;
            view.effects = Some(effects);
            Ok(view)
        };
        self.store.dry_run(call, Command::SetPolicies(command), describe).await
    }

    /// Returns the command, and whether Peat's defaults apply after it.
    async fn policies_command(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        body: &PoliciesBody,
    ) -> Result<(SetPolicies, bool), Error> {
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let policies = body.to_policies().map_err(|(pointer, rule)| {
            Error::field("invalid_settings", &pointer, format!("{pointer} {rule}"))
        })?;
        let snapshot = self.store.read_linearizable(0).await?;
        scope.formation(&snapshot)?;
        let has_defaults = query::collection_policies(snapshot.reader(), &scope.org, &scope.app)?
            .has_peat_defaults();
        let mut command = SetPolicies::new((scope.org, scope.app), expected_revision, policies);
        // Repeating the stored value works before an upgrade is finished, too.
        command.peat_defaults = body.peat_defaults.filter(|is_on| *is_on != has_defaults);
        Ok((command, body.peat_defaults.unwrap_or(has_defaults)))
    }
}

fn view_of(stored: CollectionPolicies) -> PoliciesView {
    let mut view = PoliciesView::default();
    view.peat_defaults = stored.has_peat_defaults();
    view.policies = stored.policies.into_iter().map(Into::into).collect();
    view.revision = stored.revision;
    view
}

struct PolicyChange {
    old: CollectionPolicies,
    new: CollectionPolicies,
    uptime: Uptime,
    /// Unix time in ms.
    now: u64,
}

/// The numbers of stored documents and versions that a change affects.
#[derive(Default)]
struct Affected {
    ignored: u64,
    expired: u64,
    /// Deleted documents that lose their history.
    purged: u64,
    expiring: u64,
    unheld: u64,
    soft_deleted: u64,
    versions: u64,
}

impl PolicyChange {
    fn effects(&self, reader: &dyn Reader, scope: &FormationRef) -> Result<Vec<Effect>, ReadError> {
        let mut affected = Affected::default();
        query::scan_documents(reader, (&scope.org, &scope.app), "", None, &mut |key, head| {
            self.count(&key, &head, &mut affected);
            true
        })?;
        affected.versions = self.lost_versions(reader, scope)?;
        Ok(affected.effects())
    }

    fn count(&self, key: &DocumentKey, head: &Document, affected: &mut Affected) {
        let none = CollectionPolicy::default();
        let old = self.old.of(key).unwrap_or(&none);
        let new = self.new.of(key).unwrap_or(&none);
        let lifetime_ms = |policy: &CollectionPolicy| policy.expire_after_ms.unwrap_or(u64::MAX);
        let expires_sooner = lifetime_ms(new) < lifetime_ms(old);
        let is_expired =
            expires_sooner && self.uptime.after(head.last_modified, lifetime_ms(new)) <= self.now;
        if head.deleted {
            affected.purged += u64::from(head.has_history() && (new.ignore || is_expired));
        } else if new.ignore {
            affected.ignored += 1;
        } else if is_expired {
            affected.expired += 1;
        } else {
            affected.expiring += u64::from(expires_sooner);
            let is_stricter = !old.expire_unheld || absence_ms(new) < absence_ms(old);
            affected.unheld += u64::from(new.expire_unheld && is_stricter);
            let was_soft = old.soft_delete || self.old.has_peat_defaults();
            let is_soft = new.soft_delete || self.new.has_peat_defaults();
            affected.soft_deleted += u64::from(is_soft && !was_soft);
        }
    }

    /// Counts the kept versions that are too old for the new policies.
    fn lost_versions(&self, reader: &dyn Reader, scope: &FormationRef) -> Result<u64, ReadError> {
        let formation = (&scope.org, &scope.app);
        let mut count = 0;
        let mut after = None;
        while let Some((key, _)) =
            query::next_with_past_versions(reader, formation, after.as_ref())?
        {
            let kept_ms = |all: &CollectionPolicies| all.of(&key)?.keep_versions_ms;
            if kept_ms(&self.new) < kept_ms(&self.old) {
                let cutoff = kept_ms(&self.new).map_or(u64::MAX, |ms| self.now.saturating_sub(ms));
                query::scan_past_versions(
                    reader,
                    formation,
                    &key,
                    Some((cutoff, 0)),
                    &mut |version| {
                        count += u64::from(!version.content.is_empty());
                        true
                    },
                )?;
            }
            after = Some(key);
        }
        Ok(count)
    }
}

fn absence_ms(policy: &CollectionPolicy) -> u64 {
    policy.absence_ms.unwrap_or(ABSENCE_MS_DEFAULT)
}

impl Affected {
    fn effects(&self) -> Vec<Effect> {
        let Self { ignored, expired, purged, expiring, unheld, soft_deleted, versions } = *self;
        let effects = [
            Impact::Removed.on(
                ignored,
                "documents_ignored",
                "Documents that are deleted now, because they are ignored",
            ),
            Impact::Removed.on(
                expired,
                "documents_expired",
                "Documents that are deleted now, because they have expired",
            ),
            Impact::Removed.on(
                purged,
                "histories",
                "Deleted documents that lose their history now",
            ),
            Impact::Removed.on(versions, "versions", "Kept versions that are deleted now"),
            Impact::Changed.on(
                expiring,
                "documents_expiring",
                "Documents that expire later, unless they are updated",
            ),
            Impact::Changed.on(
                unheld,
                "documents_unheld",
                "Documents that are deleted as soon as no device holds them",
            ),
            Impact::Changed.on(
                soft_deleted,
                "documents_marked",
                "Documents that are deleted if they have _deleted: true",
            ),
        ];
        let mut effects: Vec<Effect> = effects.into_iter().flatten().collect();
        if ignored + expired > 0 {
            let what = "The copies on the devices; sinks receive a deletion for each document";
            effects.push(Impact::Kept.uncounted("device_copies", what));
        }
        effects
    }
}

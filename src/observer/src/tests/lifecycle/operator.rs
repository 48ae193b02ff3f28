//! Takes a step, as an operator would through the service.

use peat_gateway_api_types::{BackfillBody, FormationSpec, PoliciesBody, RotationBody};
use peat_gateway_control::enrollment::certificates::RevocationRequest;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{QuotaChanges, SeekSink, SeekTarget, TrimJournal, UpdateSink};
use peat_gateway_state::record::{Redaction, SinkKind, SinkStart};
use peat_gateway_state::{Command, query};
use serde_json::json;

use super::World;
use super::delivery::{SINK, filter, sink, update};
use super::field::node_id;
use super::model::{LIFETIME_MS, Verdict, require};
use super::site::call;
use super::steps::{DEVICES, Doc, Log, Policies, Step};
use crate::journal::Journal as _;
use crate::moment::Moment;
use crate::tests::harness::{app, key, org};

/// The formation, as the service names it.
pub(super) const FORMATION: (&str, &str) = ("acme", "alpha");
const DAY_MS: u64 = 86_400_000;
/// The time between two steps. The observation decides on a waiting version within two of them.
const STEP_MS: u64 = 3_000;
/// The time between two reviews while nothing happens.
const WAIT_TICK_MS: u64 = 30_000;
const AUDIT_AGE_MS: u64 = 400 * DAY_MS;

impl World {
    /// Takes a step, lets the gateway react, and checks the result.
    pub(super) async fn take(&mut self, step: Step) -> Verdict {
        Box::pin(self.act(step)).await?;
        Box::pin(self.follow_recovery_log()).await?;
        if let Some(observation) = &mut self.site.observation {
            observation.read_policies(Moment::now()).unwrap();
        }
        self.enforce_membership().await?;
        self.tick(STEP_MS)?;
        self.write_recovery_log().await?;
        self.check_documents()?;
        self.deliver_to_sink().await
    }

    /// A request that doesn't fit the situation is rejected, and then changes nothing in the model either.
    async fn act(&mut self, step: Step) -> Verdict {
        let service = self.site.service.clone();
        match step {
            Step::Enroll(at) => self.enroll(at).await?,
            Step::Renew(at) => self.request(at, None).await?,
            Step::Connect(at) => self.connect(at).await?,
            Step::Disconnect(at) => self.disconnect(at),
            Step::Write(doc) => self.write(doc),
            Step::Relay(from, to) => self.relay(from, to),
            Step::CopyDisk(at) => self.devices[at].image = self.devices[at].documents.clone(),
            Step::ReturnWithOldDisk(at) => {
                self.disconnect(at);
                self.devices[at].documents = self.devices[at].image.clone();
                self.model.record_old_disk(at);
                self.connect(at).await?;
            }
            Step::Revoke(at) if self.site.mesh_id().as_ref() == Some(&self.devices[at].mesh_id) => {
                let key = self.devices[at].key;
                let request = RevocationRequest::default();
                self.disconnect(at);
                if service
                    .certificates
                    .revoke(&call(), "acme", "alpha", &node_id(key), request)
                    .await
                    .is_ok()
                {
                    self.model.revoke(key);
                }
            }
            Step::Revoke(_) => {}
            Step::Rotate { is_emergency } => {
                let before = self.accepted_secrets().await;
                let mut body = RotationBody::default();
                body.emergency = is_emergency;
                if service.formations.rotate(&call(), FORMATION, body).await.is_ok() {
                    for old in before {
                        if is_emergency {
                            self.model.end_secret(old)
                        } else {
                            self.model.keep_secret(&old)
                        }
                    }
                    self.restart();
                }
            }
            Step::FinishRotation => {
                let before = self.accepted_secrets().await;
                if service.formations.finish_rotation(&call(), FORMATION).await.is_ok() {
                    before.into_iter().skip(1).for_each(|old| self.model.end_secret(old));
                    self.restart();
                }
            }
            Step::Confirm => self.confirm().await,
            Step::SetPolicies(policies) => self.set_policies(policies).await,
            Step::Erase(doc) => self.erase(doc).await?,
            Step::Resolve { doc, takes_alternative } => self.resolve(doc, takes_alternative).await,
            Step::SetSink { is_enabled } => self.change_sink(Command::UpdateSink(UpdateSink {
                enabled: Some(is_enabled),
                ..update()
            })),
            Step::SetFilter { is_narrow } => self.change_sink(Command::UpdateSink(UpdateSink {
                filter: Some(filter(is_narrow)),
                ..update()
            })),
            Step::SetOutput { is_elsewhere, redacts } => {
                self.change_sink(Command::UpdateSink(UpdateSink {
                    sink_type: Some(SinkKind::File {
                        name: if is_elsewhere { "other" } else { "events" }.to_owned(),
                    }),
                    redaction: Some(Redaction {
                        drop: Vec::from_iter(redacts.then(|| "secret".to_owned())),
                        ..Redaction::default()
                    }),
                    ..update()
                }))
            }
            Step::Backfill => {
                drop(service.sinks.backfill(&call(), SINK, BackfillBody::default()).await)
            }
            Step::RewindSink => {
                let to = SeekTarget::Start(SinkStart::Earliest);
                self.change_sink(Command::SeekSink(SeekSink {
                    org_id: org(),
                    sink_id: sink(),
                    expected_revision: None,
                    to,
                }));
            }
            Step::TrimJournal => {
                let cursor = query::cursor(&*self.site.view(), &org(), &sink()).unwrap();
                let fence = self.site.journal.fence();
                let through = cursor.map_or(0, |one| one.acknowledged);
                self.change_sink(Command::TrimJournal(TrimJournal {
                    fence,
                    org_id: org(),
                    through,
                }));
            }
            Step::BackUp => self.back_up(),
            Step::Restore(age, log) => self.restore(age, log),
            Step::Release { is_forced } => self.release(is_forced, false).await?,
            Step::Decide => self.decide().await?,
            Step::RestoreStandby => self.restore_standby(),
            Step::SwitchToStandby(log) => self.switch_to_standby(log),
            Step::Rehearse { is_watched } => Box::pin(self.rehearse(is_watched)).await,
            Step::TakeImage => self.take_image(),
            Step::StartFromImage(log) => self.start_from_image(log),
            Step::Recover(log) => self.recover(log),
            Step::RepairDestination => self.site.set_destination(Log::Readable),
            Step::Move => self.move_organization().await,
            Step::DeleteFormation => {
                if service.formations.delete(&call(), "acme", "alpha", None).await.is_ok() {
                    self.restart();
                }
            }
            Step::DeleteOrganization => self.delete_organization().await?,
            Step::Create => self.create().await?,
            Step::FailOver => self.restart(),
            Step::StopForADay | Step::FreezeForADay => {
                self.site.advance(DAY_MS);
                self.model.pass(DAY_MS, false);
                self.site.running_since = unix_ms();
                if matches!(step, Step::StopForADay) {
                    self.restart();
                }
            }
            Step::Wait { minutes } => {
                (0..minutes * 60_000 / WAIT_TICK_MS).try_for_each(|_| self.tick(WAIT_TICK_MS))?;
            }
        }
        Ok(())
    }

    /// Starts a new observation, to which no device is connected yet.
    pub(super) fn restart(&mut self) {
        (0..DEVICES).for_each(|at| self.devices[at].link = None);
        self.site.observe();
    }

    fn change_sink(&self, command: Command) {
        drop(self.site.journal.cluster.lead(command));
    }

    async fn set_policies(&mut self, policies: Policies) {
        let mut rules = vec![
            json!({"collection": "orders", "keep_versions_ms": DAY_MS}),
            json!({"collection": "tracks", "version_fields": ["v"]}),
            json!({"collection": "beacons", "version_fields": ["v"], "expire_after_ms": LIFETIME_MS}),
            json!({"collection": "cells", "expire_unheld": true, "absence_ms": LIFETIME_MS}),
            json!({"collection": "notes"}),
            json!({"collection": "fixes", "version_fields": ["at"]}),
        ];
        match policies {
            Policies::None => rules.clear(),
            Policies::Usual => {}
            Policies::Exclusive => rules.push(json!({"collection": "*", "ignore": true})),
        }
        let body: PoliciesBody = serde_json::from_value(json!({"policies": rules})).unwrap();
        let (org, app) = FORMATION;
        if self.site.service.documents.set_policies(&call(), org, app, None, &body).await.is_ok() {
            self.model.set_policies(policies);
            self.site.running_since = unix_ms();
        }
    }

    /// Whatever content the gateway has, it must accept its erasure.
    async fn erase(&mut self, doc: Doc) -> Verdict {
        let shown = self.site.shown(doc);
        let is_stored = !self.journaled(doc).is_empty();
        match self
            .site
            .service
            .documents
            .erase(&call(), FORMATION.0, FORMATION.1, doc.key(), false)
            .await
        {
            Ok(_) => {
                self.model.erase(doc, shown);
                self.model.consumer.record_erasure(doc);
            }
            Err(error) => {
                require(shown.is_none() && !is_stored, 1, || {
                    format!("{doc:?} can't be erased: {error}")
                })?;
            }
        }
        Ok(())
    }

    async fn resolve(&mut self, doc: Doc, takes_alternative: bool) {
        let head = query::document(&*self.site.view(), &org(), &app(), &key(doc.key())).unwrap();
        let Some(divergence) = head.and_then(|head| head.divergence) else { return };
        let heads =
            Vec::from_iter(divergence.alternatives[0].heads.iter().map(ToString::to_string));
        let heads = takes_alternative.then_some(&heads[..]);
        self.site.service.documents.resolve(&call(), FORMATION, doc.key(), heads).await.unwrap();
        self.model.resolve(doc, takes_alternative);
    }

    /// Rule 5: the audit chain outlives its organization, and so does its retention.
    async fn delete_organization(&mut self) -> Verdict {
        if self.site.service.organizations.delete(&call(), "acme", None).await.is_err() {
            return Ok(());
        }
        self.restart();
        self.model.audited = query::audit_head(&*self.site.view(), Some(&org())).unwrap().number;
        let retention = query::audit_retention(&*self.site.view(), Some(&org())).unwrap();
        require(retention == Some(AUDIT_AGE_MS), 5, || {
            "the audit chain has lost its retention".to_owned()
        })
    }

    /// Rule 5: a new owner of a name inherits nothing.
    async fn create(&mut self) -> Verdict {
        let service = self.site.service.clone();
        if service
            .organizations
            .create(&call(), "acme", "Acme".to_owned(), QuotaChanges::default())
            .await
            .is_ok()
        {
            let view = self.site.view();
            let is_empty = query::journal_events(&*view, &org(), 0, 1, 0).unwrap().is_empty()
                && query::sinks(&*view, &org(), None, 1).unwrap().is_empty()
                && query::audit_retention(&*view, Some(&org())).unwrap().is_none();
            let continues =
                query::audit_head(&*view, Some(&org())).unwrap().number > self.model.audited;
            require(is_empty && continues, 5, || {
                "the new organization isn't a blank successor".to_owned()
            })?;
            service.audit.set_retention(&call(), Some("acme"), Some(AUDIT_AGE_MS)).await.unwrap();
            self.create_sink();
        }
        let spec = json!({"app_id": "alpha", "enrollment": {"mesh_access": "certified", "shares_secret": true, "certificate_validity_ms": 0}});
        let spec: FormationSpec = serde_json::from_value(spec).unwrap();
        let last = query::journal_bounds(&*self.site.view(), &org()).unwrap().last;
        if service.formations.create(&call(), "acme", spec).await.is_err() {
            return Ok(());
        }
        let view = self.site.view();
        let sent = query::journal_bounds(&*view, &org()).unwrap().last;
        [last, sent].into_iter().for_each(|sequence| self.model.consumer.record_creation(sequence));
        self.model.set_policies(Policies::None);
        self.site.summaries.clear();
        self.restart();
        let is_empty = query::documents(&*view, &org(), &app(), None, 1).unwrap().is_empty()
            && query::certificates(&*view, &org(), &app(), None, 1).unwrap().is_empty()
            && query::collection_policies(&*view, &org(), &app()).unwrap().policies.is_empty();
        require(is_empty, 5, || "the new formation has rows of its predecessor".to_owned())
    }
}

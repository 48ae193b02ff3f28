//! The devices: their credentials, their disks, and what they exchange with each other and with the gateway.

use std::collections::{BTreeMap, HashMap, VecDeque};

use automerge::sync::{Message, State, SyncDoc as _};
use automerge::transaction::Transactable as _;
use automerge::{ActorId, Automerge, AutomergeError, ROOT};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ed25519_dalek::SigningKey;
use peat_gateway_control::enrollment::tokens::NewToken;
use peat_gateway_control::enrollment::{Admission, Applicant};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::announcement::revocation_key;
use peat_gateway_mesh::certificate::MeshCertificate;
use peat_gateway_state::command::{AppendChanges, DocumentBatch, RowForm, SequencedEvent};
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::Tier;
use peat_gateway_state::{Command, query};
use zeroize::Zeroizing;

use super::World;
use super::model::{Secret, Verdict};
use super::site::call;
use super::steps::{DEVICES, Doc};
use crate::device::{DeviceSummary, Pace, Sample};
use crate::document_message::DocumentMessage;
use crate::journal::Journal as _;
use crate::journal::admission_status::AdmissionStatus;
use crate::moment::Moment;
use crate::reply::LinkId;
use crate::tests::harness::{app, org};

/// Number of messages after which an exchange must have ended.
const MESSAGES_MAX: usize = 100;

#[derive(Clone, Default)]
pub(super) struct Device {
    /// The number of its key.
    pub key: u8,
    pub mesh_id: String,
    /// The secrets that it has had, newest last.
    secrets: Vec<Secret>,
    certificate: Vec<u8>,
    pub link: Option<LinkId>,
    /// Each document with the serial of its newest write.
    pub documents: BTreeMap<Doc, (u64, Automerge)>,
    pub image: BTreeMap<Doc, (u64, Automerge)>,
    /// The documents that announce revoked keys.
    revocations: BTreeMap<u8, Bytes>,
    sync: HashMap<String, State>,
}

pub(super) fn public_key(number: u8) -> PublicKey {
    PublicKey(SigningKey::from_bytes(&[number; 32]).verifying_key().to_bytes())
}

pub(super) fn node_id(key: u8) -> String {
    format!("unit-{key}")
}

impl World {
    pub(super) async fn enroll(&mut self, at: usize) -> Verdict {
        let new = NewToken {
            node_id: None,
            app_id: app().to_string(),
            label: "model".to_owned(),
            max_uses: Some(1),
            expires_at: None,
            tier: Tier::Edge,
            permissions: 0,
            certificate_validity_ms: None,
        };
        if self.site.mesh_id().is_none() {
            return Ok(());
        }
        let token = self.site.service.enrollment_tokens.create(&call(), "acme", new).await.unwrap();
        self.disconnect(at);
        let device = &mut self.devices[at];
        device.key = self.model.next_key();
        device.secrets = Vec::new();
        self.request(at, token.value.secret.map(|secret| secret.as_str().to_owned())).await
    }

    /// Enrolls or renews, and keeps what the gateway returns.
    pub(super) async fn request(&mut self, at: usize, token: Option<String>) -> Verdict {
        self.show_certificate(at).await;
        let key = self.devices[at].key;
        let applicant = Applicant {
            org: org().to_string(),
            app: app().to_string(),
            key: public_key(key),
            node_id: node_id(key),
            tier: None,
            token: token.map(Zeroizing::new),
            provider_credentials: Default::default(),
            source: format!("192.0.2.{key}"),
            request_id: "model".to_owned(),
        };
        let admission =
            self.site.service.enrollment.enroll(applicant).await.map(|reply| reply.value);
        let Ok(Admission::Enrolled(enrolled)) = admission else { return Ok(()) };
        let is_rotated =
            query::rotation(&*self.site.view(), &org(), &app()).unwrap().generation > 0;
        let device = &mut self.devices[at];
        if device.mesh_id != enrolled.mesh_id {
            device.revocations.clear();
        }
        device.mesh_id = enrolled.mesh_id;
        device.certificate = enrolled.certificate.encoded;
        let Some(secret) = enrolled.formation_secret.map(|secret| secret.to_vec()) else {
            return Ok(());
        };
        let is_new = !device.secrets.contains(&secret);
        device.secrets.push(secret);
        self.model.check_new_secret(key, is_new && is_rotated)
    }

    /// A restored cluster relearns a certificate that it lacks.
    async fn show_certificate(&self, at: usize) {
        if let Ok(certificate) = MeshCertificate::decode(&self.devices[at].certificate) {
            drop(
                self.site.service.enrollment.adopt((&org(), &app()), &certificate, ("", "")).await,
            );
        }
    }

    /// Returns the secrets with which the handshake succeeds, the current one first.
    pub(super) async fn accepted_secrets(&self) -> Vec<Secret> {
        let formations = &self.site.service.formations;
        let Ok(current) = formations.export_credentials(&call(), "acme", "alpha").await else {
            return Vec::new();
        };
        let current = STANDARD.decode(&*current.value.shared_key).unwrap();
        let rotation = query::rotation(&*self.site.view(), &org(), &app()).unwrap();
        let previous = formations.former_geneses(&org(), &app()).await.unwrap().into_iter().next();
        let previous = previous.filter(|_| rotation.accepts_previous_secret());
        [current].into_iter().chain(previous.map(|genesis| genesis.shared_key().to_vec())).collect()
    }

    fn status(&self, at: usize) -> AdmissionStatus {
        let key = public_key(self.devices[at].key);
        self.site
            .journal
            .admission_status(&org(), &app(), &PublicKey([0; 32]), &key, false)
            .unwrap()
    }

    pub(super) async fn connect(&mut self, at: usize) -> Verdict {
        self.disconnect(at);
        let Some(secret) = self.devices[at].secrets.last().cloned() else { return Ok(()) };
        if self.site.observation.is_none() || !self.accepted_secrets().await.contains(&secret) {
            return Ok(());
        }
        self.show_certificate(at).await;
        if !self.status(at).is_admitted() {
            return Ok(());
        }
        let link = self.site.next_number();
        let key = self.devices[at].key;
        self.model.check_admitted(key, &secret)?;
        self.site.observation.as_mut().unwrap().connect(link, public_key(key), Moment::now());
        self.devices[at].link = Some(link);
        self.report_revocations(at);
        Doc::ALL.into_iter().for_each(|doc| self.report(at, doc, true));
        Ok(())
    }

    pub(super) fn disconnect(&mut self, at: usize) {
        if let Some(link) = self.devices[at].link.take()
            && let Some(observation) = &mut self.site.observation
        {
            observation.disconnect(link, &Sample::default(), Moment::now());
            // Without packets, the observation knows only when the link opened.
            let key = public_key(self.devices[at].key);
            let summary = DeviceSummary { heard_at: unix_ms(), ..Default::default() };
            observation.devices.restore(key, summary.clone(), Moment::now().instant);
            self.site.summaries.insert(key, summary);
        }
    }

    /// Does what a formation's membership task does: relearns, closes links, and announces revocations.
    pub(super) async fn enforce_membership(&mut self) -> Verdict {
        let enrollment = self.site.service.enrollment.clone();
        let formation = (&org(), &app());
        if self.site.observation.is_none() {
            return Ok(());
        }
        if !enrollment.relearns().await {
            self.site.relearned = None;
        } else {
            enrollment.relearn_journaled(formation, &mut HashMap::new()).await.unwrap();
        }
        while let Some(document) =
            self.site.relearned.as_mut().and_then(|found| found.try_recv().ok())
        {
            enrollment.relearn_revocation(formation, &document).await.unwrap();
        }
        let (_, revocations) =
            self.site.journal.revocations(formation.0, formation.1, None).unwrap().unwrap();
        for at in 0..DEVICES {
            if !self.status(at).is_admitted() {
                self.disconnect(at);
            }
            let device = &mut self.devices[at];
            if device.link.is_none() {
                continue;
            }
            self.model.check_admitted(device.key, device.secrets.last().unwrap())?;
            for key in self
                .model
                .lost
                .iter()
                .filter(|key| !device.revocations.contains_key(key))
                .copied()
                .collect::<Vec<_>>()
            {
                let revocation = revocations.iter().find(|one| one.subject == public_key(key));
                let signed =
                    enrollment.sign_revocations(formation, Vec::from_iter(revocation.cloned()));
                device
                    .revocations
                    .extend(signed.await.unwrap().pop().map(|frame| (key, frame.payload)));
            }
        }
        Ok(())
    }

    /// The gateway must relearn every revocation that a connected device holds.
    fn report_revocations(&mut self, at: usize) {
        let Some(link) = self.devices[at].link else { return };
        for (revoked, payload) in self.devices[at].revocations.clone() {
            let key = revocation_key(&public_key(revoked).0);
            self.deliver(link, DocumentMessage::Snapshot { key, payload, is_listed: true });
            // Only a restore or a recovery starts the relearning, and an older disk image doesn't.
            let was_restored = query::origin(&*self.site.view()).unwrap().is_some();
            if was_restored || !self.model.exposed.contains(&revoked) {
                self.model.revoke(revoked);
            }
        }
    }

    pub(super) fn write(&mut self, doc: Doc) {
        self.model.serial += 1;
        let serial = self.model.serial;
        let documents = &mut self.devices[doc.writer()].documents;
        let earlier = documents.remove(&doc).filter(|_| doc.has_history());
        let mut document = earlier.map(|(_, document)| document).unwrap_or_default();
        document.set_actor(ActorId::from(serial.to_be_bytes().as_slice()));
        let write = document.transact::<_, _, AutomergeError>(|tx| {
            tx.put(ROOT, "v", serial)?;
            tx.put(ROOT, "at", unix_ms())?;
            tx.put(ROOT, "mark", format!("<{serial}>"))
        });
        write.unwrap();
        documents.insert(doc, (serial, document));
        self.report(doc.writer(), doc, false);
    }

    pub(super) fn relay(&mut self, from: usize, to: usize) {
        let source = self.devices[from].clone();
        if source.secrets.last() != self.devices[to].secrets.last() {
            return;
        }
        for (doc, (serial, document)) in source.documents {
            if self.devices[to].documents.get(&doc).is_none_or(|(own, _)| *own < serial) {
                self.devices[to].documents.insert(doc, (serial, document));
                if self.devices[to].link.is_some() {
                    self.model.relay_to_connected(serial);
                }
                self.report(to, doc, false);
            }
        }
        self.devices[to].revocations.extend(source.revocations);
        self.report_revocations(to);
    }

    fn report(&mut self, at: usize, doc: Doc, is_listed: bool) {
        let Device { documents, link: Some(link), sync, .. } = &mut self.devices[at] else {
            return;
        };
        let Some((_, document)) = documents.get(&doc) else { return };
        let link = *link;
        let key = doc.key().to_owned();
        let state = sync.entry(key.clone()).insert_entry(State::new()).into_mut();
        let message = if doc.has_history() {
            let payload = document.generate_sync_message(state).unwrap().encode().into();
            DocumentMessage::Sync { key, payload, is_listed }
        } else {
            DocumentMessage::Snapshot { key, payload: document.save().into(), is_listed }
        };
        let replies = self.deliver(link, message);
        self.exchange(at, replies);
    }

    /// Passes messages between a device and the gateway until neither has any left.
    fn exchange(&mut self, at: usize, mut replies: VecDeque<(String, Bytes)>) {
        for _ in 0..MESSAGES_MAX {
            let Device { documents, link: Some(link), sync, .. } = &mut self.devices[at] else {
                return;
            };
            let Some((key, payload)) = replies.pop_front() else { return };
            let Some((_, (_, document))) = documents.iter_mut().find(|(doc, _)| doc.key() == key)
            else {
                continue;
            };
            let state = sync.entry(key.clone()).or_default();
            document.receive_sync_message(state, Message::decode(&payload).unwrap()).unwrap();
            if let Some(message) = document.generate_sync_message(state) {
                let link = *link;
                let payload = message.encode().into();
                replies.extend(
                    self.deliver(link, DocumentMessage::Sync { key, payload, is_listed: false }),
                );
            }
        }
        panic!("the exchange between a device and the gateway never ends");
    }

    /// Passes a message to the observation, commits its events, and returns its replies.
    fn deliver(&mut self, link: LinkId, message: DocumentMessage) -> VecDeque<(String, Bytes)> {
        let now = self.site.now();
        let observation = self.site.observation.as_mut().unwrap();
        observation.take(link, message, Moment::at(now)).unwrap();
        while let Some(due) = observation.deferred_until() {
            observation.process_deferred(Moment::at(due.max(now))).unwrap();
        }
        self.commit()
    }

    fn commit(&mut self) -> VecDeque<(String, Bytes)> {
        let Some(mut observation) = self.site.observation.take() else { return VecDeque::new() };
        while let Some(item) = observation.output.next_item() {
            let events = item.events.into_iter().map(SequencedEvent::Inline).collect();
            let batch = DocumentBatch {
                app_id: app(),
                document: item.document,
                events,
                sender: item.sender,
            };
            let fence = self.site.journal.fence();
            let rows = RowForm::Shared;
            self.site.lead(Command::AppendChanges(AppendChanges {
                fence,
                org_id: org(),
                batches: vec![batch],
                rows,
            }));
            observation.committed(item.ticket);
        }
        let replies = observation.output.take_replies().into_iter();
        self.site.observation = Some(observation);
        replies.map(|reply| (reply.document.to_string(), reply.payload)).collect()
    }

    /// Lets time pass, in which the observation does what is due and probes the devices.
    pub(super) fn tick(&mut self, ms: u64) -> Verdict {
        self.check_journal()?;
        self.site.advance(ms);
        self.model.pass(ms, self.site.observation.is_some());
        let now = self.site.now();
        let Some(observation) = &mut self.site.observation else { return Ok(()) };
        observation.review(Moment::at(now), unix_ms()).unwrap();
        if let Some(command) = observation.take_uptime() {
            self.site.lead(Command::RecordUptime(command));
        }
        self.commit();
        for at in 0..DEVICES {
            let Some(link) = self.devices[at].link else { continue };
            self.model.record_contact();
            let observation = self.site.observation.as_mut().unwrap();
            let probes = observation.due_probes(link, now, Pace::UNLIMITED);
            self.exchange(at, probes.into_iter().map(|probe| (probe.key, probe.payload)).collect());
            let mut summary = DeviceSummary { heard_at: unix_ms(), ..Default::default() };
            summary.report.is_checking = true;
            self.site.summaries.insert(public_key(self.devices[at].key), summary);
        }
        self.check_journal()
    }
}

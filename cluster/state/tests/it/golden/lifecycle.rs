//! Samples of the stored types for revalidation, offboarding and SCIM.

use peat_gateway_state::Outcome;
use peat_gateway_state::command::*;
use peat_gateway_state::record::*;
use peat_gateway_state::rejection::RecordKind;

use super::Samples;
use crate::callers::{id, person};
use crate::support::make::hash;

pub(super) fn add(samples: &mut Samples) {
    let provider = || id("acme:login");
    let stamp = || Stamp { revision: 300, changed_by: "admin".into(), changed_at: 7 };
    let basis = SessionBasis {
        validated_at: 5,
        provider_revision: 300,
        trust: hash("trust"),
        can_revalidate: true,
        is_requested: false,
        ends_at: Some(9),
    };
    let content = EntryContent {
        name: "one".into(),
        external_id: Some("1".into()),
        aliases: vec!["one@example.com".into()],
        is_active: true,
        attributes: "{}".into(),
    };
    let put = PutEntry {
        provider: provider(),
        kind: EntryKind::Group,
        id: "G".into(),
        replaces_revision: Some(300),
        content: content.clone(),
        added: vec!["U".into()],
        removed: vec!["V".into()],
    };
    let account = Account {
        person: person("one"),
        confirmed_at: 7,
        suspended_at: 6,
        offboarded_at: 5,
        scim_user: Some("U".into()),
    };
    let directory = Directory {
        provider: provider(),
        secret: TimedHash { hash: hash("t"), until: 9 },
        users: 3,
        groups: 2,
        deleted_users: 1,
        stamp: stamp(),
    };
    let revoked = Offboarded { sessions: 3, api_tokens: 2, approvals: 1, ..Offboarded::default() };
    samples.add("full", &basis);
    samples.add("full", &content);
    samples.add("full", &put);
    samples.add("full", &account);
    samples.add("full", &directory);
    samples.add("full", &revoked);
    let entry = DirectoryEntry {
        id: "U".into(),
        content,
        is_deleted: false,
        created_at: 5,
        stamp: stamp(),
    };
    samples.add("full", &entry);
    samples.add_variants(&[EntryKind::User, EntryKind::Group]);
    samples.add_variants(&[Outcome::Offboarded(revoked)]);
    samples.add_variants(&[RecordKind::Person, RecordKind::Directory, RecordKind::DirectoryEntry]);
    samples.add_variants(&[
        AuditAction::OffboardPerson,
        AuditAction::ChangeScim,
        AuditAction::Provision,
        AuditAction::Deprovision,
    ]);
    samples.add_variants(&[ChangeAccess::Lifecycle(ChangeLifecycle::Suspend(id("S")))]);
    samples.add_variants(&[
        ChangeLifecycle::RequestRevalidation(id("S")),
        ChangeLifecycle::RecordRevalidation {
            id: id("S"),
            confirmed: Some((person("one"), basis)),
            secret: Some(SealedSecret { envelope: vec![1, 2], record_version: 2 }),
        },
        ChangeLifecycle::Suspend(id("S")),
        ChangeLifecycle::Confirm { person: person("one"), at: 7 },
        ChangeLifecycle::Offboard { provider: provider(), name: "one".into() },
        ChangeLifecycle::EnableScim {
            provider: provider(),
            secret_hash: hash("t"),
            valid_for_ms: 9,
        },
        ChangeLifecycle::DisableScim(provider()),
        ChangeLifecycle::PutEntry(put),
        ChangeLifecycle::DeleteEntry {
            provider: provider(),
            kind: EntryKind::User,
            id: "U".into(),
        },
    ]);
}

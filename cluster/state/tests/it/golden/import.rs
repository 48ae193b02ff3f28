//! Golden bytes of the importer's records and commands.

use peat_gateway_state::Command;
use peat_gateway_state::command::{DeleteOrganization, ImportAudit, ImportResource, ImportedEntry};
use peat_gateway_state::record::{
    AuditAction, AuditDetail, ImportKey, ImportMark, ImportSource, TokenUsage,
};

use super::Samples;
use crate::support::make::{app, hash, org};

pub(super) fn add(samples: &mut Samples) {
    let source = ImportSource { org_id: org("acme"), created_at: 1 };
    samples.add("full", &source);
    samples.add_variants(&[
        ImportKey::Organization,
        ImportKey::Formation("f".into()),
        ImportKey::Token("t".into()),
        ImportKey::Provider("p".into()),
        ImportKey::Rule("r".into()),
        ImportKey::Sink("s".into()),
        ImportKey::AuditEntry("a".into()),
    ]);
    let usage = TokenUsage { uses: 2, revoked: true };
    samples.add("full", &usage);
    let digest = Some(hash("digest"));
    let usage = Some(usage);
    samples.add("full", &ImportMark { imported_at: 3, digest, usage });
    let inner = DeleteOrganization { org_id: org("acme"), expected_revision: None };
    let resource = ImportResource {
        source: source.clone(),
        create: Box::new(Command::DeleteOrganization(inner)),
        created_at: Some(4),
        digest,
        usage,
        mesh_id: Some("0A1B2C3D".into()),
    };
    samples.add("full", &resource);
    let entry = ImportedEntry {
        audit_id: "a".into(),
        time: 5,
        app_id: app("alpha"),
        subject: "anonymous".into(),
        approved: true,
        details: vec![AuditDetail::new("idp_id", "none")],
    };
    samples.add("full", &entry);
    let audit = ImportAudit { source, entries: vec![entry] };
    samples.add("full", &audit);
    samples.add_variants(&[Command::ImportResource(resource), Command::ImportAudit(audit)]);
    samples.add_variants(&[AuditAction::ImportAudit, AuditAction::ImportedEnrollment]);
}

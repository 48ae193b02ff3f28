//! Plans formations and their enrollment tokens.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_api_types::{ImportRecord, ImportedFormation, ImportedToken, Policy, SecretText};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::ids::{AppId, Hash32};
use peat_gateway_state::record::{
    TOKEN_LABEL_BYTES_MAX, TOKENS_PER_FORMATION_MAX, imported_token_hash, imported_token_id,
};

use super::{Item, Parsed, Planner, ROW_BYTES_MAX, limit, parse, parse_rows, shorten, take};
use crate::report::{Outcome, Report, Subject};
use crate::source::{Row, Table, Tables};
use crate::{records, renames};

/// How far in the future a token's expiry may be, in ms. The cluster accepts 100 years.
const EXPIRY_MS_MAX: u64 = 99 * 365 * 24 * 3600 * 1000;

/// A parsed token with the hash of its secret.
type Token = (Parsed<records::Token>, Hash32);

impl Planner<'_> {
    /// Returns an organization's formations, each with its tokens.
    pub(super) async fn formations(
        &mut self,
        org: &str,
        org_id: &str,
        tables: &mut Tables,
        report: &mut Report,
    ) -> Vec<(Item, Vec<Item>)> {
        let rows = take(tables, Table::Formations);
        let exists = |app: &str| rows.iter().any(|row| row.id == app);
        let mut tokens = tokens(org, &take(tables, Table::Tokens), report);
        let mut stored: BTreeMap<_, _> =
            take(tables, Table::Genesis).into_iter().map(|row| (row.id, row.value)).collect();
        for app in stored.keys().filter(|app| !exists(app)) {
            let subject =
                Subject { table: Table::Genesis, org: org.to_owned(), id: Some(app.clone()) };
            report.add(&subject, Outcome::Obsolete, "its formation no longer exists");
        }
        let mut planned = Vec::new();
        let mut taken = BTreeSet::new();
        for mut parsed in parse_rows::<records::Formation>(org, Table::Formations, &rows, report) {
            let app = parsed.subject.id.clone().unwrap_or_default();
            let app_id = renames::new_id(&self.arguments.rename, org, Some(&app));
            let rename = format!("import it under another ID with --rename {org}/{app}=NEW");
            let mesh_id = parsed.record.mesh_id.clone();
            let checked = match (
                stored.remove(&app),
                AppId::parse(&app_id),
                self.meshes.get(&mesh_id),
            ) {
                (None, ..) => Err(
                    "it has no genesis, so it never issued a certificate; create a new formation"
                        .to_owned(),
                ),
                (Some(bytes), ..) if bytes.len() > ROW_BYTES_MAX => {
                    Err("its genesis is corrupt".to_owned())
                }
                (_, Err(invalid), _) => Err(format!("{invalid}; {rename}")),
                (.., Some(other)) => Err(format!(
                    "formation {other} has the same mesh ID, which must be unique in a cluster"
                )),
                _ if !taken.insert(app_id.clone()) => {
                    Err(format!("another formation has the ID {app_id}; {rename}"))
                }
                (Some(bytes), ..) => Ok(bytes),
            };
            let genesis = match checked {
                Ok(bytes) => self.keys.open(&app, bytes).await,
                Err(reason) => {
                    report.skip(&parsed.subject, Outcome::LeftOut, reason);
                    continue;
                }
            };
            self.meshes.insert(mesh_id.clone(), format!("{org}/{app}"));
            if app_id != app {
                parsed.changed(format!(
                    "its ID is now {app_id}; update the URLs of its clients and devices"
                ));
            }
            explain_policy(&mut parsed, org_id, &app_id);
            let created_at =
                Genesis::decode(&genesis.bytes).map_or(0, |genesis| genesis.created_at_ms());
            let own = token_items(
                tokens.remove(&app).unwrap_or_default(),
                &app_id,
                &mesh_id,
                created_at,
                report,
            );
            let item = parsed.into_item(|_, records::Formation { enrollment_policy, .. }| {
                ImportRecord::Formation(ImportedFormation {
                    app_id,
                    mesh_id,
                    enrollment_policy,
                    genesis: SecretText::new(STANDARD.encode(&*genesis.bytes)),
                    shares_secret: !matches!(enrollment_policy, Policy::Open),
                    shared_port: self.arguments.shared_port,
                })
            });
            planned.push((Item { key_problem: genesis.problem, ..item }, own));
        }
        for (app, tokens) in tokens {
            let (outcome, what) = if exists(&app) {
                (Outcome::LeftOut, "was left out")
            } else {
                (Outcome::Obsolete, "no longer exists")
            };
            for (token, _) in tokens {
                report.skip(&token.subject, outcome, format!("formation {app} {what}"));
            }
        }
        planned
    }
}

/// Reports how enrollment into a formation differs from the old gateway's.
fn explain_policy(parsed: &mut Parsed<records::Formation>, org_id: &str, app_id: &str) {
    let update = format!("peat-gateway formation update {app_id} --org {org_id}");
    parsed.changed(match parsed.record.enrollment_policy {
        // Otherwise the import would give anyone access to a mesh that they couldn't join before.
        Policy::Open => "anyone can enroll, so devices still don't receive the formation secret, unlike in a new formation",
        Policy::Controlled => "devices that enroll now also receive the formation secret",
        Policy::Strict => "requests now wait for approval instead of failing, and approved devices receive the formation secret",
    });
    if !matches!(parsed.record.enrollment_policy, Policy::Strict) {
        parsed.changed(format!(
            "enrollment needs a signature, and certificates still expire after 24 hours; for devices that can't sign \
             yet, run `{update} --allow-unsigned-for 30d`"
        ));
    }
}

/// Parses an organization's tokens, and groups them by formation.
fn tokens(org: &str, rows: &[Row], report: &mut Report) -> BTreeMap<String, Vec<Token>> {
    let mut found = BTreeMap::<_, Vec<_>>::new();
    for row in rows {
        let hash = imported_token_hash(&row.id);
        let id = hash.map(|hash| imported_token_id(&hash).to_string());
        let subject = Subject { table: Table::Tokens, org: org.to_owned(), id };
        let Some(token) = parse::<records::Token>(subject, row, report) else { continue };
        match hash {
            Some(_) if token.record.max_uses == Some(0) => {
                report.skip(
                    &token.subject,
                    Outcome::Obsolete,
                    "its max_uses is 0, so it could never be used",
                );
            }
            Some(hash) => found.entry(token.record.app_id.clone()).or_default().push((token, hash)),
            // The old gateway took any other text for a provider's credential.
            None => {
                let outcome =
                    if row.id.starts_with("peat_") { Outcome::LeftOut } else { Outcome::Obsolete };
                let reason = format!(
                    "the token labeled {:?} is not `peat_` and 32 hexadecimal digits",
                    token.record.label
                );
                report.skip(&token.subject, outcome, reason);
            }
        }
    }
    found
}

/// Converts the tokens of a formation, which is given by its new ID, its mesh ID and its creation time.
fn token_items(
    mut tokens: Vec<Token>,
    app_id: &str,
    mesh_id: &str,
    created_at: u64,
    report: &mut Report,
) -> Vec<Item> {
    let now = unix_ms();
    // If there are too many, those that still work are the ones to keep.
    tokens.sort_by_key(|(Parsed { record, .. }, hash)| {
        (
            record.revoked || record.max_uses.is_some_and(|max| record.uses >= max),
            record.created_at,
            *hash,
        )
    });
    let mut items = Vec::new();
    let mut expired = Vec::new();
    for (mut token, hash) in tokens {
        if shorten(&mut token.record.label, TOKEN_LABEL_BYTES_MAX) {
            token.changed(format!("its label was shortened to {TOKEN_LABEL_BYTES_MAX} bytes"));
        }
        if token.record.expires_at.take_if(|end| *end > now + EXPIRY_MS_MAX).is_some() {
            token.changed("it would have expired in more than 99 years, and now never expires");
        }
        if token.record.created_at < created_at && !token.record.revoked {
            let reason = "it is older than its formation, so it may be left from a deleted one; revoke it if so";
            token.findings.push((Outcome::Note, reason.to_owned()));
        }
        // Only the cluster knows whether an expired token was imported before it expired.
        let list = if token.record.expires_at.is_some_and(|end| end <= now) {
            &mut expired
        } else {
            &mut items
        };
        list.push(token.into_item(
            |_, records::Token { label, max_uses, uses, expires_at, created_at, revoked, .. }| {
                ImportRecord::Token(ImportedToken {
                    app_id: app_id.to_owned(),
                    mesh_id: mesh_id.to_owned(),
                    secret_hash: hash.to_string(),
                    label,
                    max_uses,
                    uses,
                    expires_at,
                    created_at,
                    revoked,
                })
            },
        ));
    }
    limit(&mut items, TOKENS_PER_FORMATION_MAX as usize, "a formation", report);
    items.append(&mut expired);
    items
}

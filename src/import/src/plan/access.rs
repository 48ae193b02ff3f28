//! Plans identity providers and admission rules.

use peat_gateway_api_types::{ImportRecord, ImportedProvider, ImportedRule};
use peat_gateway_state::record::{PROVIDERS_MAX, RULES_MAX};

use super::{Item, NEW_CREATION_TIME, limit, parse_rows};
use crate::records;
use crate::report::{Outcome, Report};
use crate::source::{Row, Table};

/// The permission bits that the old gateway put in certificates.
const PERMISSIONS: u32 = 0x0F;

/// Returns an organization's rules in the order of evaluation. The first match decides, so importing only a prefix
/// never grants a device more than it had.
pub(super) fn rules(org: &str, rows: &[Row], report: &mut Report) -> Vec<Item> {
    let mut rules = parse_rows::<records::Rule>(org, Table::Rules, rows, report);
    rules.sort_by_key(|rule| rule.record.priority);
    let mut items = Vec::new();
    for mut rule in rules {
        let records::Rule { claim_key, claim_value, permissions, .. } = &rule.record;
        let permissions = *permissions;
        let is_dotted = claim_key.contains('.');
        if claim_key.trim().is_empty() || claim_value.trim().is_empty() {
            report.skip(&rule.subject, Outcome::Obsolete, "its claim or its value is empty");
            continue;
        }
        if claim_key.trim() != claim_key {
            let reason = format!(
                "its claim {claim_key:?} never matched because of its spaces, which are ignored here"
            );
            report.skip(&rule.subject, Outcome::Obsolete, reason);
            continue;
        }
        if is_dotted {
            rule.changed("the dots in its claim now also select a nested claim, so it may match more devices");
        }
        if permissions & !PERMISSIONS != 0 {
            let kept = permissions & PERMISSIONS;
            rule.changed(format!("its permissions are now {kept} instead of {permissions}; the other bits had no effect"));
        }
        items.push(rule.into_item(
            |rule_id, records::Rule { claim_key, claim_value, tier, priority, .. }| {
                let permissions = permissions & PERMISSIONS;
                ImportRecord::Rule(ImportedRule {
                    rule_id,
                    claim_key,
                    claim_value,
                    tier,
                    permissions,
                    priority,
                })
            },
        ));
    }
    limit(&mut items, RULES_MAX, "an organization", report);
    items
}

/// Returns an organization's providers, starting with the one that the old gateway used.
pub(super) fn providers(org: &str, org_id: &str, rows: &[Row], report: &mut Report) -> Vec<Item> {
    let mut providers = parse_rows::<records::Provider>(org, Table::Providers, rows, report);
    providers.sort_by_key(|provider| !provider.record.enabled);
    let mut items = Vec::new();
    for mut provider in providers {
        let records::Provider { issuer_url, client_id, enabled, .. } = &provider.record;
        let id = provider.subject.id.as_deref().unwrap_or_default();
        let mut reasons = vec![format!(
            "it is used for devices only, and their tokens must now have the audience {:?}; to accept others, run \
             `peat-gateway idp update {id} --org {org_id} --set 'audiences=[\"AUDIENCE\"]'`",
            client_id.trim()
        )];
        reasons.push(NEW_CREATION_TIME.to_owned());
        if *enabled && !items.is_empty() {
            reasons.push("its credentials are now accepted; the old gateway used only the first enabled provider".to_owned());
        }
        if issuer_url.trim() != issuer_url || client_id.trim() != client_id {
            reasons.push("the spaces around its issuer or client ID were removed".to_owned());
        }
        if issuer_url.trim().ends_with("/.well-known/openid-configuration") {
            reasons
                .push("the path of the discovery document was removed from its issuer".to_owned());
        }
        reasons.into_iter().for_each(|reason| provider.changed(reason));
        items.push(provider.into_item(
            |idp_id,
             records::Provider {
                 issuer_url,
                 client_id,
                 client_secret,
                 enabled,
                 created_at,
                 ..
             }| {
                ImportRecord::Provider(ImportedProvider {
                    idp_id,
                    issuer_url,
                    client_id,
                    client_secret,
                    enabled,
                    created_at,
                })
            },
        ));
    }
    limit(&mut items, PROVIDERS_MAX, "an organization", report);
    items
}

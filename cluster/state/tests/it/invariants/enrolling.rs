//! Generated enrollment steps, and the invariants of enrollment rows after every entry.

use std::collections::BTreeSet;

use peat_gateway_state::command::*;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::*;
use peat_gateway_state::space::Space;
use peat_gateway_state::{Command, codec, keys, query};
use proptest::prelude::*;

use crate::support::enroll::{self, by_token, signed};
use crate::support::make;
use crate::support::{Cluster, Rows};

/// Small pools of mesh node names, token names and keys.
const NODES: [&str; 3] = ["n1", "n2", "n3"];
const TOKENS: [&str; 2] = ["T1", "T2"];
const KEYS: u64 = 4;

/// What a step does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Issue,
    Renew,
    Revoke,
    CreateToken,
    RevokeToken,
    DeleteToken,
    Request,
    Deny,
    ChangeRule,
}

pub(crate) fn actions() -> impl Strategy<Value = Action> {
    prop_oneof![
        8 => Just(Action::Issue),
        3 => Just(Action::Renew),
        2 => Just(Action::Revoke),
        4 => Just(Action::CreateToken),
        1 => Just(Action::RevokeToken),
        2 => Just(Action::DeleteToken),
        4 => Just(Action::Request),
        3 => Just(Action::Deny),
        2 => Just(Action::ChangeRule),
    ]
}

impl Action {
    /// Returns the command; `number` chooses its remaining parameters.
    pub(crate) fn command(self, cluster: &Cluster, org: &str, app: &str, number: u64) -> Command {
        let waiting =
            query::enrollment_requests(&cluster.rows, &make::org(org), &make::app(app), None, 1)
                .expect("rows in memory are read");
        // Denials are so rare that a separate action for reopening would hardly ever find a denied request.
        if let Some(denied) =
            waiting.first().filter(|first| first.denied.is_some() && number.is_multiple_of(2))
        {
            return enroll::reopen(org, app, denied.subject.0[0]);
        }
        let node = NODES[(number % 3) as usize];
        let token = TOKENS[(number % 2) as usize];
        let subject = 1 + (number % KEYS) as u8;
        // Some certificates expire within a few steps, others only after a long jump of the clock.
        let expires_at = match number % 5 {
            0 => 0,
            1 => cluster.now + 90_000,
            few => cluster.now + few * 20,
        };
        let certificate = SignedCertificate { expires_at, ..signed(node, subject) };
        match self {
            Action::Issue => {
                let entitlement = match number / 4 {
                    0 => Entitlement::Operator,
                    1 => by_token(token),
                    2 => Entitlement::Open,
                    _ if number.is_multiple_of(2) => Entitlement::Request,
                    _ => Entitlement::Delegate,
                };
                let certificate = match entitlement {
                    Entitlement::Operator => SignedCertificate {
                        permissions: permission::RELAY | permission::ENROLL,
                        ..certificate
                    },
                    Entitlement::Delegate => {
                        SignedCertificate { issuer: enroll::key(1), ..certificate }
                    }
                    _ => certificate,
                };
                enroll::issue(org, app, certificate, entitlement)
            }
            Action::Renew => {
                let org_id = make::org(org);
                let app_id = make::app(app);
                let all = query::certificates(&cluster.rows, &org_id, &app_id, None, 9);
                let all = all.expect("rows in memory are read");
                let Some(current) = all.get(number as usize % all.len().max(1)) else {
                    return enroll::renew(org, app, certificate, 1);
                };
                let renewed = SignedCertificate {
                    node_id: current.node_id.clone(),
                    subject: current.subject,
                    tier: current.tier,
                    permissions: current.permissions,
                    ..certificate
                };
                enroll::renew(org, app, renewed, current.serial)
            }
            Action::Revoke if number >= 12 => enroll::eject(org, app, node, subject),
            Action::Revoke => enroll::revoke(org, app, node, number.is_multiple_of(2)),
            Action::CreateToken => {
                let max_uses = (number / 2).is_multiple_of(2).then_some(1);
                enroll::create_token(org, app, token, max_uses)
            }
            Action::RevokeToken => enroll::revoke_token(org, token),
            Action::DeleteToken => enroll::delete_token(org, token),
            Action::Request => enroll::request(org, app, node, subject),
            Action::ChangeRule => {
                let terms = RuleTerms {
                    app_id: Some(make::app(app)),
                    idp_id: None,
                    ..enroll::rule_terms()
                };
                let change = match number / 4 {
                    0 => RuleChange::Delete,
                    1 => RuleChange::Replace(terms),
                    _ => RuleChange::Create(terms),
                };
                Command::ChangeRule(ChangeRule {
                    org_id: make::org(org),
                    rule_id: token.into(),
                    change,
                    expected_revision: None,
                })
            }
            Action::Deny => {
                enroll::deny(org, app, waiting.first().map_or(subject, |first| first.subject.0[0]))
            }
        }
    }
}

/// Rows of a space within a formation.
fn count(rows: &Rows, space: Space, org: &OrgId, app: &AppId) -> usize {
    let (start, end) = keys::formation_range(org, app);
    let within = |key: &[u8]| start.as_slice() <= key && key < end.as_slice();
    rows.of(space).into_iter().filter(|(key, _)| within(key)).count()
}

/// Recounts a formation's certificates, tokens and requests, and checks their index rows.
pub(crate) fn rows_match_each_other(before: &Rows, rows: &Rows, org: &OrgId, app: &AppId) {
    let read = "rows in memory are read";
    let counters = query::enrollment_counters(rows, org, app).expect(read);
    let certificates = query::certificates(rows, org, app, None, usize::MAX).expect(read);
    let valid = certificates
        .iter()
        .filter(|certificate| certificate.is_valid_at(counters.expired_until))
        .count();
    assert_eq!(counters.certificates as usize, valid, "{certificates:#?}");
    for certificate in &certificates {
        let node = query::node_of_key(rows, org, app, &certificate.subject).expect(read);
        assert_eq!(node.as_ref(), Some(&certificate.node_id));
        let revocation = query::revocation(rows, org, app, &certificate.subject).expect(read);
        assert_eq!(revocation.is_some(), certificate.revoked_at.is_some());
    }
    assert_eq!(count(rows, Space::CertificateSubject, org, app), certificates.len());
    let delegated =
        certificates.iter().filter(|c| matches!(c.grounds, AdmissionBasis::Delegate(_)));
    assert_eq!(count(rows, Space::DelegatedCertificate, org, app), delegated.count());

    let requests = query::enrollment_requests(rows, org, app, None, usize::MAX).expect(read);
    let denied = requests.iter().filter(|request| request.denied.is_some()).count();
    assert_eq!(counters.denied as usize, denied);
    assert_eq!(counters.requests as usize, requests.len() - denied);
    // All requests come from one source.
    let sources = count(rows, Space::EnrollmentSource, org, app);
    assert_eq!(sources, usize::from(counters.requests > 0));
    let source = make::actor("admin").source;
    let of_source = query::requests_of_source(rows, org, app, &source).expect(read);
    assert_eq!(of_source, counters.requests);
    let ends = certificates.iter().filter(|c| c.expires_at != 0 || c.revoked_at.is_some());
    let due = ends.count() + requests.len();
    assert_eq!(count(rows, Space::EnrollmentDue, org, app), due, "{certificates:#?} {requests:#?}");

    for revocation in query::revocations(rows, org, app, None, usize::MAX).expect(read) {
        let last = query::revoked_key(rows, org, app, &revocation.node_id).expect(read);
        let last = last.expect("a revoked key's node ID is indexed");
        let last = query::revocation(rows, org, app, &last).expect(read).expect("it is revoked");
        assert!(last.node_id == revocation.node_id && last.revoked_at >= revocation.revoked_at);
    }

    let tokens = query::tokens(rows, org, app, None, usize::MAX).expect(read);
    assert_eq!(counters.tokens as usize, tokens.len());
    assert_eq!(count(rows, Space::FormationToken, org, app), tokens.len());
    assert!(tokens.iter().all(|token| token.max_uses.is_none_or(|max| token.uses <= max)));

    let old = query::enrollment_counters(before, org, app).expect(read);
    let quotas =
        query::organization(rows, org).expect(read).map(|organization| organization.quotas);
    let max = quotas.map_or(0, |quotas| quotas.max_peers_per_formation);
    assert!(counters.certificates <= old.certificates || counters.certificates <= max);
}

/// Every token belongs to an existing formation.
pub(crate) fn no_token_outlives_its_formation(rows: &Rows) {
    let owners: BTreeSet<_> = rows
        .of(Space::EnrollmentToken)
        .into_iter()
        .map(|(_, value)| {
            codec::decode_exact::<EnrollmentToken>(value).expect("a valid token record")
        })
        .map(|token| (token.org_id, token.app_id))
        .collect();
    for (org, app) in owners {
        assert!(
            query::formation(rows, &org, &app).expect("rows are read").is_some(),
            "{org}/{app}"
        );
    }
}

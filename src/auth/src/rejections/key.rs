//! The key by which repeated rejections are aggregated, and their counter.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::Actor;
use peat_gateway_state::command::RejectionRecord;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::AuditDetail;

use super::OTHER;
use crate::Caller;

/// Rejections with equal keys share an audit entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RejectionKey {
    pub(super) source: String,
    pub(super) principal: String,
    /// Whether the caller proved to be the principal. Otherwise, a client can vary the principal at will.
    pub(super) is_authenticated: bool,
    pub(super) method: Option<String>,
    pub(super) target: String,
    pub(super) code: String,
    pub(super) details: Vec<AuditDetail>,
}

impl RejectionKey {
    pub(super) fn new(source: &str, caller: &Caller, target: String, code: String) -> Self {
        Self {
            source: source.to_owned(),
            principal: caller.name().to_owned(),
            is_authenticated: !matches!(caller, Caller::Anonymous),
            method: caller.method().map(str::to_owned),
            target,
            code,
            details: caller.person_id().as_ref().map(AuditDetail::actor_id).into_iter().collect(),
        }
    }

    /// Returns the key under which rejections beyond the limits are aggregated.
    pub(super) fn overflow(source: &str, principal: &str) -> Self {
        let key = Self::new(source, &Caller::Anonymous, OTHER.to_owned(), OTHER.to_owned());
        Self { principal: principal.to_owned(), ..key }
    }

    /// Returns an overflow key that keeps only the authenticated caller.
    pub(super) fn without_request(mut self, source: &str) -> Self {
        if !self.is_authenticated {
            return Self::overflow(source, Caller::Anonymous.name());
        }
        self.details.retain(|detail| detail.name == AuditDetail::ACTOR_ID);
        let target = OTHER.to_owned();
        let code = OTHER.to_owned();
        Self { source: source.to_owned(), target, code, ..self }
    }

    pub(super) fn record(self, org_id: Option<OrgId>, counter: Counter) -> RejectionRecord {
        let Self { source, principal, method, target, code, details, .. } = self;
        RejectionRecord {
            org_id,
            actor: Actor { principal, source, request_id: counter.request_id, method },
            target,
            code,
            count: counter.count,
            details: Some(details).filter(|details| !details.is_empty()),
        }
    }
}

/// The number of rejections with one key, with the ID and time of the first request.
#[derive(Clone, Debug, Default)]
pub(super) struct Counter {
    count: u32,
    request_id: String,
    /// Unix time in ms.
    pub(super) first_at: u64,
}

impl Counter {
    pub(super) fn one(request_id: &str) -> Self {
        Self { count: 1, request_id: request_id.to_owned(), first_at: unix_ms() }
    }

    pub(super) fn add(&mut self, other: Self) {
        match self.count {
            0 => *self = other,
            count => self.count = count.saturating_add(other.count),
        }
    }
}

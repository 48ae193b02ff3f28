//! Counts denials for the audit chains of organizations, within a budget.
//!
//! Audit entries are never deleted, and anybody can cause a denial. Each caller therefore gets a number of detailed
//! entries per organization and hour. After that, the caller's denials share one entry per minute.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use peat_gateway_state::command::RejectionRecord;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::AuditDetail;

use super::{Counter, OTHER, RejectionKey};

/// How often the budgets are renewed.
const BUDGET_PERIOD: Duration = Duration::from_secs(3600);
/// Maximum number of detailed entries per organization, account and period.
const DETAILED_PER_ACCOUNT_MAX: u32 = 60;
/// Maximum number of detailed entries per organization and period.
const DETAILED_PER_ORGANIZATION_MAX: u32 = 600;
/// Maximum number of accounts per organization and period. Further callers share one.
const ACCOUNTS_PER_ORGANIZATION_MAX: usize = 64;

/// The denials that haven't been written yet, and the budgets that have been spent.
#[derive(Default)]
pub(super) struct OrganizationCounts {
    /// By ID and creation time, so that an organization never inherits the denials of a deleted one.
    organizations: BTreeMap<(OrgId, u64), Counts>,
    period_start: Option<Instant>,
}

#[derive(Default)]
struct Counts {
    pending: BTreeMap<RejectionKey, Counter>,
    /// The number of detailed entries of each account in this period.
    spent: BTreeMap<String, u32>,
}

impl OrganizationCounts {
    /// Counts denials against the budget of `account`, which names a caller or a class of unauthenticated callers.
    pub(super) fn count(
        &mut self,
        organization: &(OrgId, u64),
        account: &str,
        mut key: RejectionKey,
        counter: Counter,
    ) {
        let Counts { pending, spent } = self.organizations.entry(organization.clone()).or_default();
        if !pending.contains_key(&key) {
            let has_budget = spent.values().sum::<u32>() < DETAILED_PER_ORGANIZATION_MAX;
            if spent.len() >= ACCOUNTS_PER_ORGANIZATION_MAX && !spent.contains_key(account) {
                key = RejectionKey::overflow(OTHER, OTHER);
            } else {
                let own = spent.entry(account.to_owned()).or_default();
                if has_budget && *own < DETAILED_PER_ACCOUNT_MAX {
                    *own += 1;
                } else {
                    key = key.without_request(OTHER);
                }
            }
        }
        pending.entry(key).or_default().add(counter);
    }

    /// Returns and resets the counts of the organizations that still exist.
    pub(super) fn take(
        &mut self,
        now: Instant,
        exists: impl Fn(&OrgId, u64) -> bool,
    ) -> Vec<RejectionRecord> {
        let mut records = Vec::new();
        for ((org, created_at), counts) in &mut self.organizations {
            let pending = std::mem::take(&mut counts.pending);
            if !pending.is_empty() && exists(org, *created_at) {
                records.extend(pending.into_iter().map(|(mut key, counter)| {
                    key.details.push(AuditDetail::new("first_at", counter.first_at));
                    key.record(Some(org.clone()), counter)
                }));
            }
        }
        if now - *self.period_start.get_or_insert(now) >= BUDGET_PERIOD {
            *self = Self::default();
        }
        records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deny(counts: &mut OrganizationCounts, account: &str, number: usize) {
        let key = RejectionKey {
            target: format!("GET /{number}"),
            is_authenticated: true,
            ..RejectionKey::overflow(&number.to_string(), account)
        };
        counts.count(&(OrgId::from_trusted("acme"), 1), account, key, Counter::one(""));
    }

    #[test]
    fn a_sustained_flood_gets_one_entry_per_minute_and_hides_nobody_else() {
        let mut counts = OrganizationCounts::default();
        let start = Instant::now();
        let mut minute = |elapsed: Duration| {
            (0..1000).for_each(|number| deny(&mut counts, "flood", number));
            deny(&mut counts, "quiet", 7);
            let records = counts.take(start + elapsed, |_, _| true);
            assert_eq!(records.iter().map(|record| record.count).sum::<u32>(), 1001);
            assert!(
                records.iter().any(|one| one.actor.principal == "quiet" && one.target == "GET /7")
            );
            records.len()
        };
        assert_eq!(minute(Duration::ZERO), 62);
        assert_eq!(minute(BUDGET_PERIOD), 2);
        assert_eq!(minute(BUDGET_PERIOD), 62);
    }

    #[test]
    fn many_accounts_are_bounded_and_a_recreated_organization_inherits_nothing() {
        let mut counts = OrganizationCounts::default();
        (0..1000).for_each(|number| deny(&mut counts, &number.to_string(), number));
        assert_eq!(
            counts.take(Instant::now(), |_, _| true).len(),
            ACCOUNTS_PER_ORGANIZATION_MAX + 1
        );
        deny(&mut counts, "1", 1);
        assert!(counts.take(Instant::now(), |_, created_at| created_at == 2).is_empty());
    }
}

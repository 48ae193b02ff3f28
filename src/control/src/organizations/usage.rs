//! An organization's quota usage.

use peat_gateway_api_types::{
    Effect, FormationSummary, FormationUsage, Impact, QuotaUse, Status, Usage,
};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::cursor_lag;
use peat_gateway_state::record::{
    Cursor, Due, Formation, FormationStatus, Organization, OrganizationQuotas, Peer, Sink,
};
use peat_gateway_state::{Reader, Space, keys, query};

use crate::access::{Operation, Resource, authorize};
use crate::devices::presence::Links;
use crate::requests::scope::Scope;
use crate::store::Store;
use crate::{Call, Error, Page, Reply, org_id};

/// Reports how much of its quotas an organization uses.
#[derive(Clone)]
pub struct Quotas {
    store: Store,
}

impl Quotas {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Returns the status and size of the first `limit` formations in `scope` that the caller may read.
    ///
    /// # Errors
    /// The caller isn't allowed to read any formation in `scope`, or the organization doesn't exist.
    pub async fn formations(
        &self,
        call: &Call,
        scope: Scope,
        limit: usize,
    ) -> Result<Reply<Page<FormationSummary>>, Error> {
        scope.authorize(&call.caller, Operation::ReadFormation)?;
        self.store
            .read_blocking(call, move |reader, caller| {
                let mut found = Vec::new();
                for formation in scope.formations(reader, caller, Operation::ReadFormation)? {
                    found.push(FormationSummary {
                        org_id: formation.org_id.to_string(),
                        app_id: formation.app_id.to_string(),
                        status: match formation.status {
                            FormationStatus::Active => Status::Active,
                            FormationStatus::Suspended => Status::Suspended,
                        },
                        connected: connected(reader, &formation)?,
                        documents: formation.documents.into(),
                    });
                }
                Ok(Page::cut(found, limit))
            })
            .await
    }

    /// Returns an organization's usage of each quota.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn usage(&self, call: &Call, org: &str) -> Result<Reply<Usage>, Error> {
        authorize(&call.caller, Operation::ReadOrganization, Resource::Organization(org))?;
        let org = org_id(org)?;
        self.store
            .read_blocking(call, move |reader, caller| {
                let found = query::organization(reader, &org)?;
                let quotas =
                    found.ok_or_else(|| Error::not_found("organization", org.as_str()))?.quotas;
                let mut formations = query::formations(reader, &org, None, usize::MAX)?;
                formations.retain(|one| {
                    caller.may(
                        Operation::ReadFormation,
                        Resource::Formation(org.as_str(), one.app_id.as_str()),
                    )
                });
                usage_of(reader, &org, &quotas, &formations)
            })
            .await
    }
}

fn usage_of(
    reader: &dyn Reader,
    org: &OrgId,
    quotas: &OrganizationQuotas,
    formations: &[Formation],
) -> Result<Usage, Error> {
    let counters = query::counters(reader, org)?;
    let first_minute = (unix_ms() / 60_000).saturating_sub(60);
    let minutes = query::enrollment_window(reader, org)?.minutes.into_iter();
    let enrollments =
        minutes.filter(|past| past.minute >= first_minute).map(|past| u64::from(past.enrollments));
    Ok(Usage {
        formations: quota(counters.formations, quotas.max_formations),
        sinks: quota(counters.sinks, quotas.max_cdc_sinks),
        enrollments_last_hour: quota(enrollments.sum::<u64>(), quotas.max_enrollments_per_hour),
        journal_bytes: quota(counters.journal_bytes, quotas.max_journal_bytes),
        undelivered_journal_bytes: undelivered_bytes(reader, org, |_| true)?,
        by_formation: formations
            .iter()
            .map(|one| of_formation(reader, one, quotas))
            .collect::<Result<_, _>>()?,
    })
}

/// The names of all quotas: four of an organization, and two of each formation.
pub const QUOTA_NAMES: [&str; 6] = [
    "max_formations",
    "max_cdc_sinks",
    "max_enrollments_per_hour",
    "max_journal_bytes",
    "max_peers_per_formation",
    "max_documents_per_formation",
];
/// What each quota in [`QUOTA_NAMES`] counts.
const COUNTED: [&str; QUOTA_NAMES.len()] =
    ["formations", "sinks", "enrollments per hour", "journal bytes", "devices", "documents"];
/// What happens at each limit in [`QUOTA_NAMES`].
const CONSEQUENCES: [&str; QUOTA_NAMES.len()] = [
    "at the quota, no formation can be created",
    "at the quota, no sink can be created",
    "at the quota, devices have to wait to enroll",
    "these are undelivered events, and at 80 % the slowest sink is suspended",
    "at the quota, no further device can enroll",
    "at the quota, new documents stay in the mesh",
];
/// The share of each quota from which an organization is warned. A lagging sink is suspended at 80 % of the journal's.
const WARNING_PERCENT: [u128; QUOTA_NAMES.len()] = [80, 80, 80, 50, 80, 80];
/// The share of each quota at which its consequence begins.
const USABLE_PERCENT: [u128; QUOTA_NAMES.len()] = [100, 100, 100, 80, 100, 100];

/// A quota that is mostly used.
#[derive(Debug)]
#[non_exhaustive]
pub struct NearQuota {
    /// The organization's ID.
    pub org: String,
    /// The formation's ID, for a quota per formation.
    pub app: Option<String>,
    /// One of [`QUOTA_NAMES`].
    pub quota: &'static str,
    /// The usage.
    pub used: u64,
    /// The limit, which is never 0.
    pub allowed: u64,
    /// What happens at the limit.
    pub consequence: &'static str,
    counts: &'static str,
}

impl NearQuota {
    /// Returns what the quota counts, as a plural noun.
    pub fn counts(&self) -> &'static str {
        self.counts
    }
}

/// Returns the quotas of all organizations that are close to their limits.
///
/// # Errors
/// The state can't be read.
pub fn near_quotas(reader: &dyn Reader) -> Result<Vec<NearQuota>, Error> {
    let mut near = Vec::new();
    // Every node calls this every few seconds, and an organization without formations and sinks uses no quota.
    for organization in query::organizations_in_use(reader)? {
        let is_near = |(at, one): &(usize, NearQuota)| {
            let used = u128::from(one.used) * 100;
            one.allowed > 0 && used >= u128::from(one.allowed) * WARNING_PERCENT[*at]
        };
        let all = quotas_in_use(reader, &organization)?.into_iter();
        near.extend(all.filter(is_near).map(|(_, one)| one));
    }
    Ok(near)
}

/// Describes the quotas that `updated` lowers to their usage or below.
pub(super) fn exhausted_quotas(
    reader: &dyn Reader,
    stored: &Organization,
    updated: &Organization,
) -> Result<Vec<Effect>, Error> {
    let mut effects = Vec::new();
    let before = quotas_in_use(reader, stored)?;
    for ((at, old), (_, new)) in before.into_iter().zip(quotas_in_use(reader, updated)?) {
        let NearQuota { app, used, allowed, counts, consequence, .. } = new;
        let usable = u128::from(allowed) * USABLE_PERCENT[at];
        if allowed < old.allowed && u128::from(used) * 100 >= usable {
            let place = app.map(|app| format!(" in {app}")).unwrap_or_default();
            let description = format!(
                "Current {counts}{place}, against a new quota of {allowed} ({consequence})"
            );
            effects.extend(Impact::Changed.on(used, "quota_reached", description));
        }
    }
    Ok(effects)
}

/// Returns the usage of each of an organization's quotas, with the quota's position in [`QUOTA_NAMES`].
fn quotas_in_use(
    reader: &dyn Reader,
    organization: &Organization,
) -> Result<Vec<(usize, NearQuota)>, Error> {
    let org = &organization.org_id;
    let formations = query::formations(reader, org, None, usize::MAX)?;
    let mut usage = usage_of(reader, org, &organization.quotas, &formations)?;
    usage.journal_bytes.used = undelivered_bytes(reader, org, |sink| sink.enabled)?;
    let own = [&usage.formations, &usage.sinks, &usage.enrollments_last_hour, &usage.journal_bytes];
    let of_formations = usage.by_formation.iter().flat_map(|one| {
        [(4, &one.certificates, Some(&one.app_id)), (5, &one.documents, Some(&one.app_id))]
    });
    let all = own.into_iter().enumerate().map(|(at, used)| (at, used, None)).chain(of_formations);
    let mut quotas = Vec::new();
    for (at, &QuotaUse { used, allowed }, app) in all {
        let quota = NearQuota {
            org: org.to_string(),
            app: app.cloned(),
            quota: QUOTA_NAMES[at],
            used,
            allowed,
            consequence: CONSEQUENCES[at],
            counts: COUNTED[at],
        };
        quotas.push((at, quota));
    }
    Ok(quotas)
}

/// Estimates how much of a journal the slowest included sink still needs. The rest is trimmed when the space is needed, so a busy
/// organization's journal is always nearly full.
fn undelivered_bytes(
    reader: &dyn Reader,
    org: &OrgId,
    includes: fn(&Sink) -> bool,
) -> Result<u64, Error> {
    let journal_bytes = query::counters(reader, org)?.journal_bytes;
    let bounds = query::journal_bounds(reader, org)?;
    let mut lag = 0;
    for sink in query::sinks(reader, org, None, usize::MAX)?.into_iter().filter(includes) {
        let cursor = query::cursor(reader, org, &sink.sink_id)?.unwrap_or_default();
        lag = lag.max(cursor_lag(reader, org, &cursor)?);
    }
    let events =
        cursor_lag(reader, org, &Cursor { acknowledged: bounds.trimmed, ..Cursor::default() })?
            .max(1);
    Ok((u128::from(journal_bytes) * u128::from(lag.min(events)) / u128::from(events)) as u64)
}

fn quota(used: impl Into<u64>, allowed: impl Into<u64>) -> QuotaUse {
    QuotaUse { used: used.into(), allowed: allowed.into() }
}

fn connected(reader: &dyn Reader, formation: &Formation) -> Result<u64, Error> {
    let Formation { org_id, app_id, .. } = formation;
    let links = Links::of(reader, formation)?;
    let mut connected = 0;
    query::scan_records(
        reader,
        Space::Peer,
        &keys::peer_range(org_id, app_id),
        false,
        &mut |_, peer: Peer| {
            connected += u64::from(links.since(&peer).is_some());
            true
        },
    )?;
    Ok(connected)
}

fn of_formation(
    reader: &dyn Reader,
    formation: &Formation,
    quotas: &OrganizationQuotas,
) -> Result<FormationUsage, Error> {
    let EnrollmentCounts { certificates, waiting, tokens } =
        EnrollmentCounts::in_formation(reader, formation)?;
    Ok(FormationUsage {
        app_id: formation.app_id.to_string(),
        certificates: quota(certificates, quotas.max_peers_per_formation),
        documents: quota(
            query::live_documents(reader, formation)?,
            quotas.max_documents_per_formation,
        ),
        connected: connected(reader, formation)?,
        waiting,
        tokens,
    })
}

/// A formation's current enrollment counts. The stored counters still include items that have expired since
/// the last enrollment.
pub(crate) struct EnrollmentCounts {
    pub(crate) certificates: u64,
    pub(crate) waiting: u64,
    pub(crate) tokens: u32,
}

impl EnrollmentCounts {
    pub(crate) fn in_formation(reader: &dyn Reader, formation: &Formation) -> Result<Self, Error> {
        let Formation { org_id, app_id, .. } = formation;
        let counters = query::enrollment_counters(reader, org_id, app_id)?;
        let left = |counted: u32, due, settled_until| {
            let mut left = u64::from(counted);
            let (start, end) =
                keys::enrollment_due_range(org_id, app_id, due, settled_until, unix_ms());
            if start < end {
                reader.scan(Space::EnrollmentDue, &start, &end, false, &mut |_, _| {
                    left = left.saturating_sub(1);
                    true
                })?;
            }
            Ok::<_, Error>(left)
        };
        Ok(Self {
            certificates: left(counters.certificates, Due::Expiry, counters.expired_until)?,
            waiting: left(
                counters.requests,
                Due::ForgetRequest,
                counters.requests_forgotten_until,
            )?,
            tokens: counters.tokens,
        })
    }
}

//! Publishes when API and SCIM tokens expire in every node's metrics and problems.

use std::time::Duration;

use peat_gateway_control::expiry_time;
use peat_gateway_host::metrics::{Series, catalog, register};
use peat_gateway_host::periodic::Periodic;
use peat_gateway_host::problems::{Problem, ProblemKind, TenantProblem};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{ApiToken, Directory};
use peat_gateway_state::{ReadError, Reader, query};

use super::{Context, ENDING_KEPT_MS, due_at, timestamp};

/// Tokens that expire within this time (14 days) are counted.
const WARNING_PERIOD_MS: u64 = 14 * 86_400_000;
/// Maximum number of tokens with a series. Those that expire later are still counted.
const SERIES_MAX: usize = 500;
/// Minimum interval between reads of all tokens.
const INTERVAL_MIN: Duration = Duration::from_secs(2);
/// Maximum interval between reads of all tokens.
const INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The interval as a multiple of the last read's duration, so that many tokens take 1% of a core.
const INTERVAL_FACTOR: u32 = 100;

/// Keeps the metrics up to date for as long as it is polled.
pub(super) async fn watch(Context { registry, handle, problems, .. }: Context) {
    let mut expiries = Series::register(&registry, &catalog::TOKEN_EXPIRY);
    let expiring = register(&registry, catalog::TOKENS_EXPIRING.int_gauge());
    let refresh = async move || {
        let now = handle.query_local(expiry_time).await?;
        let all = handle.query_local(read).await?;
        problems.report_of_tenants(
            ProblemKind::TOKEN_EXPIRY,
            all.iter().filter_map(|one| problem(one, now)).collect(),
        );
        let unexpired = all.into_iter().filter(|token| token.until > now);
        let tokens: Vec<_> = unexpired.map(|token| (token.until, token.labels)).collect();
        let count = tokens.partition_point(|(until, _)| *until < now + WARNING_PERIOD_MS);
        expiring.set(i64::try_from(count).unwrap_or(i64::MAX));
        let first = tokens.into_iter().take(SERIES_MAX);
        expiries.replace(first.map(|(until, labels)| (labels, until / 1000)));
        Ok(())
    };
    let schedule = Periodic::new("read token expiration times", INTERVAL_MIN);
    schedule.throttled(INTERVAL_FACTOR, INTERVAL_MAX).run(refresh).await;
}

/// A token's validity in Unix ms, and its organization, kind and name.
struct Token {
    issued_at: u64,
    until: u64,
    labels: [String; 3],
}

/// Returns all tokens, ordered by expiration.
fn read(view: &dyn Reader) -> Result<Vec<Token>, ReadError> {
    let labels = |org: Option<&OrgId>, kind: &str, name: String| {
        [org.map_or("", OrgId::as_str).to_owned(), kind.to_owned(), name]
    };
    let mut tokens = Vec::new();
    for ApiToken { id, name, secret, stamp, .. } in query::all_scoped(view)? {
        let labels = labels(id.org.as_ref(), "api", name);
        tokens.push(Token { issued_at: stamp.changed_at, until: secret.until, labels });
    }
    for Directory { provider, secret, stamp, .. } in query::all_scoped(view)? {
        let labels = labels(provider.org.as_ref(), "scim", provider.id);
        tokens.push(Token { issued_at: stamp.changed_at, until: secret.until, labels });
    }
    tokens
        .sort_unstable_by(|one, other| (one.until, &one.labels).cmp(&(other.until, &other.labels)));
    Ok(tokens)
}

fn problem(
    Token { issued_at, until, labels: [org, kind, name] }: &Token,
    now: u64,
) -> Option<TenantProblem> {
    let since = due_at(*issued_at, *until, WARNING_PERIOD_MS);
    let noun = if kind == "api" { "API token" } else { "SCIM token of" };
    let message = format!("the {noun} {name} expires at {}", timestamp(*until));
    let mut problem =
        Problem::new(ProblemKind::TOKEN_EXPIRY, message).about(format!("{kind}/{name}"));
    problem.details.since = Some(since);
    problem.details.ending = (*until <= now).then_some("expired");
    (since..until.saturating_add(ENDING_KEPT_MS))
        .contains(&now)
        .then(|| problem.of_tenant(org, None))
}

//! Publishes when API and SCIM tokens expire in every node's metrics.

use std::time::Duration;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_host::periodic::Periodic;
use peat_gateway_metrics::{Series, catalog, register};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{ApiToken, Directory};
use peat_gateway_state::{ReadError, Reader, query};

use super::Context;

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
pub(super) async fn watch(Context { registry, handle, .. }: Context) {
    let mut expiries = Series::register(&registry, &catalog::TOKEN_EXPIRY);
    let expiring = register(&registry, catalog::TOKENS_EXPIRING.int_gauge());
    let refresh = async move || {
        let now = unix_ms();
        let tokens = handle.query_local(move |view| unexpired(view, now)).await?;
        let count = tokens.partition_point(|(until, _)| *until < now + WARNING_PERIOD_MS);
        expiring.set(i64::try_from(count).unwrap_or(i64::MAX));
        let first = tokens.into_iter().take(SERIES_MAX);
        expiries.replace(first.map(|(until, labels)| (labels, until / 1000)));
        Ok(())
    };
    let schedule = Periodic::new("read token expiration times", INTERVAL_MIN);
    schedule.throttled(INTERVAL_FACTOR, INTERVAL_MAX).run(refresh).await;
}

/// Returns each unexpired token's expiration in Unix ms and its labels, ordered by expiration.
fn unexpired(view: &dyn Reader, now_ms: u64) -> Result<Vec<(u64, [String; 3])>, ReadError> {
    let labels = |org: Option<&OrgId>, kind: &str, name: String| {
        [org.map_or("", OrgId::as_str).to_owned(), kind.to_owned(), name]
    };
    let mut tokens = Vec::new();
    for token in query::all_scoped::<ApiToken>(view)? {
        tokens.push((token.secret.until, labels(token.id.org.as_ref(), "api", token.name)));
    }
    for Directory { provider, secret, .. } in query::all_scoped::<Directory>(view)? {
        tokens.push((secret.until, labels(provider.org.as_ref(), "scim", provider.id)));
    }
    tokens.retain(|(until, _)| *until > now_ms);
    tokens.sort_unstable();
    Ok(tokens)
}

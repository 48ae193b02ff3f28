//! The leader's periodic fetch of every SAML provider's metadata, which also removes keys that a provider has withdrawn.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::query;
use peat_gateway_state::record::Provider;
use tokio::time::Instant;

use super::Providers;
use super::verifier::CredentialVerifier;
use crate::Error;

/// Time between the leader's fetches of one provider's metadata.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
/// Time between the leader's scans for providers that are due. A failed fetch is retried in the next scan.
const SCAN_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of provider records that a scan holds in memory.
const SCAN_PAGE: usize = 64;
/// Maximum number of concurrent fetches in a scan.
const CONCURRENT_FETCHES_MAX: usize = 8;

/// Refreshes the metadata of all enabled providers, starting immediately. Runs on the leader until it is dropped.
pub(super) async fn run(providers: &Providers) {
    let mut refreshed = HashMap::new();
    loop {
        refreshed.retain(|_, at: &mut Instant| at.elapsed() < REFRESH_INTERVAL);
        if let Err(error) = scan(providers, &mut refreshed).await {
            tracing::warn!(%error, "failed to list the SAML providers to refresh; retrying");
        }
        tokio::time::sleep(SCAN_INTERVAL).await;
    }
}

/// Refreshes each provider whose revision isn't in `refreshed`, and adds it on success.
async fn scan(
    providers: &Providers,
    refreshed: &mut HashMap<(ScopedId, u64), Instant>,
) -> Result<(), Error> {
    let key = |record: &Provider| (record.name.clone(), record.stamp.revision);
    let mut after = None;
    loop {
        let snapshot = providers.store.read_local().await?;
        let mut page = query::all_providers(snapshot.reader(), after.as_ref(), SCAN_PAGE)?;
        drop(snapshot);
        let Some(last) = page.last() else { return Ok(()) };
        after = Some(last.name.clone());
        // Searching the JSON avoids parsing and caching every other provider.
        page.retain(|record| {
            record.enabled
                && record.settings.contains("\"metadata_url\"")
                && !refreshed.contains_key(&key(record))
        });
        let fetches: Vec<_> = page
            .into_iter()
            .map(|record| async move { (key(&record), refresh(providers, record).await) })
            .collect();
        let mut results = stream::iter(fetches).buffer_unordered(CONCURRENT_FETCHES_MAX);
        while let Some((key, result)) = results.next().await {
            match result {
                Ok(()) => {
                    refreshed.insert(key, Instant::now());
                }
                Err(error) => {
                    tracing::warn!(provider = %key.0, %error, "failed to refresh SAML metadata; retrying");
                }
            }
        }
    }
}

async fn refresh(providers: &Providers, record: Provider) -> Result<(), Error> {
    let provider = providers.cache.of(record)?;
    let CredentialVerifier::Saml(saml) = providers.verifier(&provider).await? else {
        return Ok(());
    };
    saml.refresh().await
}

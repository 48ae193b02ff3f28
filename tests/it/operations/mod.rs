//! An operator's everyday questions: which devices are silent, what is broken, and what the documents say.

#[cfg(feature = "webhook")]
mod chat;
#[cfg(feature = "webhook")]
mod dry_runs;
mod gdal;
#[cfg(feature = "webhook")]
mod inventory;
#[cfg(feature = "webhook")]
mod notifiers;
#[cfg(feature = "webhook")]
mod presence;
#[cfg(feature = "webhook")]
mod problems;
mod queries;
#[cfg(feature = "webhook")]
mod recent_events;
mod units;

#[cfg(feature = "webhook")]
mod webhooks {
    use serde_json::Value;

    use crate::support::site::{Site, TIMEOUT};
    use crate::support::wait_for;
    use crate::support::webhook::Receiver;

    /// Starts a site whose webhooks may be on this machine.
    pub async fn site(nodes: usize) -> Site {
        Site::start(nodes, vec![("PEAT_OUTBOUND_ALLOW", "127.0.0.1".to_owned())]).await
    }

    /// Runs a command that creates a webhook, and returns a receiver that checks its signatures.
    pub async fn receiver(site: &Site, command: &str) -> Receiver {
        let receiver = Receiver::start().await;
        let create = || {
            let created = site.cli(&format!("{command} --webhook {} -o json", receiver.url)).json();
            created["signing_secret"].as_str().expect("a generated secret").to_owned()
        };
        receiver.trust_generated(create).await;
        receiver
    }

    /// Waits until a receiver's messages meet a condition, and returns them.
    pub async fn received(
        receiver: &Receiver,
        what: &str,
        condition: impl Fn(&[Value]) -> bool,
    ) -> Vec<Value> {
        wait_for(what, TIMEOUT, || {
            let messages = receiver.events();
            std::future::ready(if condition(&messages) { Ok(messages) } else { Err(messages) })
        })
        .await
    }
}

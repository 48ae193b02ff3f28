//! Revoked devices lose their links, and the others are notified through the mesh's revocation documents.

use std::time::Duration;

use peat_gateway_mesh::identity;
use peat_gateway_state::ids::PublicKey;
use tokio::time::{Instant, sleep};

use super::fake_journal::{FakeJournal, SECRET};
use super::observer::{Observer, WAIT_TIMEOUT, node, put, static_peer};

/// Deadline for a revocation to close a link.
const DISCONNECT_DEADLINE: Duration = Duration::from_secs(1);

async fn wait(what: &str, condition: impl Fn() -> bool) -> Duration {
    let started = Instant::now();
    while !condition() {
        assert!(started.elapsed() < WAIT_TIMEOUT, "timed out waiting for {what}");
        sleep(Duration::from_millis(5)).await;
    }
    started.elapsed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revoked_device_is_disconnected_within_a_second_and_the_others_are_notified() {
    let lost = node("lost", |_| {}).await;
    put(&lost, "docs:early".into(), 1);
    let journal = FakeJournal::new();
    let observer = Observer::start(journal.clone(), vec![static_peer("lost", &lost)]);
    wait("a document from the device", || observer.documents().contains_key("docs:early")).await;

    let key = PublicKey(*identity::endpoint_id(&SECRET, "lost").as_bytes());
    journal.stored.lock().unwrap().revoked.insert(key);
    observer.settings.send_modify(|counter| *counter += 1);
    let took = wait("the link to close", || lost.status().links == 0).await;
    assert!(took < DISCONNECT_DEADLINE, "{took:?}");
    put(&lost, "docs:late".into(), 2);
    observer.stop().await;

    // The next leader also rejects the revoked device, and notifies every device that connects.
    let other = node("other", |_| {}).await;
    put(&other, "docs:other".into(), 3);
    let peers = vec![static_peer("lost", &lost), static_peer("other", &other)];
    let observer = Observer::start(journal, peers);
    wait("the other device's document", || observer.documents().contains_key("docs:other")).await;
    let revocation_key = format!("revocations:{}", hex::encode(key.0));
    wait("the revocation document", || other.documents().contains_key(&revocation_key)).await;
    assert_eq!(other.documents()[&revocation_key].json["reason"], "lost");
    wait("the revoked device's rejection", || observer.metrics.nodes_refused.get() == 1).await;
    assert!(!observer.documents().contains_key("docs:late"));
    observer.stop().await;
    lost.stop().await;
    other.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn membership_is_read_after_a_change_and_not_periodically() {
    let device = node("device", |_| {}).await;
    put(&device, "docs:1".into(), 1);
    let journal = FakeJournal::new();
    let observer = Observer::start(journal.clone(), vec![static_peer("device", &device)]);
    let reads = || journal.stored.lock().unwrap().revocation_reads;
    wait("the read for the new link", || reads() == 1).await;
    // Nothing signals that a read hasn't happened, so this covers several intervals of the checks.
    sleep(2 * DISCONNECT_DEADLINE).await;
    assert_eq!(reads(), 1);
    observer.settings.send_modify(|counter| *counter += 1);
    wait("the read for the change", || reads() == 2).await;
    observer.stop().await;
    device.stop().await;
}

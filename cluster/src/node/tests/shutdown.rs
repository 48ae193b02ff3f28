use std::time::Duration;

use crate::error::{ProposeError, ReadIndexError};
use crate::handle::Consistency;
use crate::support::{Cluster, TIMEOUT, create};

#[tokio::test(flavor = "multi_thread")]
async fn stopped_follower_reports_shutdown_instead_of_looking_for_a_leader() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let handle = cluster.handle(follower);
    // The follower stops first, so it still considers the leader current after the leader has stopped.
    cluster.stop(follower).await;
    for node_index in (0..3).filter(|node_index| ![leader, follower].contains(node_index)) {
        cluster.stop(node_index).await;
    }
    cluster.stop(leader).await;
    let result = handle.propose(&create("late"), TIMEOUT).await;
    let ending = |reason: &str| reason.contains("this node is shutting down");
    let reason = match &result {
        // The stream to the known leader is closed, so the outcome may be unknown.
        Err(ProposeError::Unavailable(why) | ProposeError::Unknown(why)) => why.as_str(),
        _ => "",
    };
    assert!(ending(reason), "{result:?}");
    // The timeout would let the read look for a leader for an hour.
    let read = handle.read(Consistency::default(), Duration::from_secs(3_600));
    let unread = tokio::time::timeout(TIMEOUT, read).await.expect("it fails immediately").err();
    assert!(matches!(&unread, Some(ReadIndexError::Unavailable(why)) if ending(why)), "{unread:?}");
}

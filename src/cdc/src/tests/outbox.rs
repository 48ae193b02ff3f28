//! A message that isn't in the journal blocks nothing, and loses only what the destination never accepts.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use tokio::time::{Instant, sleep};

use super::{Scripted, seeded_rng};
use crate::outbox::{Message, Outbox};
use crate::sinks::{Delivery, Failure, FailureClass};

/// Each byte stands for a problem. The notice has none.
struct Items(Vec<u8>);

impl Message for Items {
    fn delivery(&self) -> Delivery {
        Delivery {
            sequence: 1,
            event_id: Hash32([0; 32]),
            app: AppId::from_trusted("app"),
            document: DocumentKey::from_trusted("message"),
            kind: "test",
            observed_at: 0,
            body: self.0.clone().into(),
            is_dead_letter: true,
            unjournaled: None,
            location: Default::default(),
        }
    }

    fn split(&self) -> Option<[Self; 2]> {
        let (first, second) = self.0.split_at(self.0.len() / 2);
        (!first.is_empty()).then(|| [Self(first.to_vec()), Self(second.to_vec())])
    }
}

/// Makes an attempt every second, as a notifier does, and returns the number of dropped parts.
async fn deliver(items: Vec<u8>, destination: &Scripted) -> usize {
    let mut outbox = Outbox::new(Items(items), Items(Vec::new()).delivery());
    let started = Instant::now();
    loop {
        if let Some(dropped) = outbox.outcome() {
            return dropped;
        }
        assert!(started.elapsed() < Duration::from_secs(7200), "the message is stuck");
        if outbox.is_due() {
            outbox.attempt(destination).await.ok();
        }
        sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn every_acceptable_part_arrives_once_and_a_dropped_one_is_announced() {
    let mut random = seeded_rng("outbox");
    let classes = [FailureClass::Rejected, FailureClass::Transient, FailureClass::Down];
    for _ in 0..200 {
        let count = random.u8(1..40);
        let bad = BTreeSet::from_iter((0..random.u8(..4)).map(|_| random.u8(..count)));
        let on_content = classes[random.usize(..2)];
        let on_outage = classes[random.usize(..3)];
        let recovers_at = Instant::now() + Duration::from_secs(random.u64(..3) * 400);
        let accepted = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&accepted);
        let rejected = bad.clone();
        let destination = Scripted::new(move |delivery, _| {
            let has_bad = delivery.body.iter().any(|item| rejected.contains(item));
            let class = (Instant::now() < recovers_at)
                .then_some(on_outage)
                .or_else(|| has_bad.then_some(on_content));
            log.lock().unwrap().extend(class.is_none().then(|| delivery.body.to_vec()));
            std::future::ready(class.map_or(Ok(()), |class| Err(Failure::new(class, "no")))).boxed()
        });
        assert_eq!(deliver((0..count).collect(), &destination).await, bad.len());
        let accepted = accepted.lock().unwrap();
        let mut items = accepted.concat();
        items.sort_unstable();
        assert_eq!(items, Vec::from_iter((0..count).filter(|item| !bad.contains(item))));
        assert!(
            accepted.iter().any(Vec::is_empty) || bad.is_empty(),
            "{bad:?} are dropped silently"
        );
        assert!(accepted.len() <= 9 || !bad.is_empty(), "an outage ends in {accepted:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn retry_after_is_obeyed() {
    let destination = Scripted::new(|_, earlier| {
        let retry_after = Some(Duration::from_secs(90));
        let limited = Failure {
            status: Some(429),
            is_rate_limit: true,
            retry_after,
            ..Failure::new(FailureClass::Transient, "429")
        };
        std::future::ready(if earlier < 30 { Err(limited) } else { Ok(()) }).boxed()
    });
    assert_eq!(deliver(vec![1, 2], &destination).await, 0);
    let attempts = destination.attempts.lock().unwrap();
    assert!(
        attempts.len() == 31
            && attempts.windows(2).all(|two| (two[1].1 - two[0].1).as_secs() >= 90)
    );
}

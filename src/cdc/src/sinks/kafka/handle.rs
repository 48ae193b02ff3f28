//! Owns librdkafka clients, and keeps their blocking calls off the async runtime.

use std::ops::Deref;
use std::sync::Arc;

use rdkafka::admin::AdminClient;
use rdkafka::config::FromClientConfigAndContext;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::producer::{FutureProducer, Producer};
use rdkafka::types::RDKafka;
use tokio::sync::oneshot;

use super::bearer::Bearer;
use super::errors::Listener;
use super::settings::Connection;
use crate::sinks::Failure;

/// A running client, which connects in the background.
pub(super) struct Handle<C: Bearer> {
    /// `None` only while the handle is being dropped.
    client: Option<Arc<C>>,
    pub(super) listener: Listener,
}

impl<C: FromClientConfigAndContext<Listener> + Bearer> Handle<C> {
    /// Starts a client.
    pub(super) fn start(settings: &Connection) -> Result<Self, Failure> {
        // If librdkafka initialized OpenSSL, that would free its state when the process exits, and crash the library's
        // threads. This call turns that off. Waiting for the threads instead would let a dead broker delay the exit.
        openssl_sys::init();
        let listener = Listener::new(settings);
        let client = settings.config.create_with_context(listener.clone());
        let client = client.map_err(|error| match error {
            // The library's message includes the value, which may be a key.
            KafkaError::ClientConfig(_, _, name, _) => {
                Failure::down(format!("could not set Kafka client property {name}"))
            }
            error => Failure::down(format!("could not start a Kafka client: {error}")),
        })?;
        let client = Arc::<C>::new(client);
        if let Some(tokens) = &settings.tokens {
            tokens.supply(Arc::<C>::downgrade(&client));
        }
        Ok(Self { client: Some(client), listener })
    }
}

impl<C: Bearer> Deref for Handle<C> {
    type Target = C;

    fn deref(&self) -> &C {
        self.client.as_ref().expect("the client is only taken on drop")
    }
}

impl<C: Bearer> Drop for Handle<C> {
    fn drop(&mut self) {
        // Dropping the client joins the library's threads, which may be blocked in a DNS lookup.
        let client = self.client.take();
        std::thread::spawn(move || drop(client));
    }
}

/// Runs blocking calls on a thread of their own. On the runtime's blocking pool, an abandoned call to an unreachable
/// broker would delay shutdown until it timed out.
pub(super) async fn on_thread<T: Send + 'static>(
    calls: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Failure> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new()
        .name("kafka-request".to_owned())
        .spawn(move || drop(sender.send(calls())))
        .map_err(|error| Failure::down(format!("could not start a thread: {error}")))?;
    result.await.map_err(|_| Failure::down("the Kafka client panicked"))
}

impl Bearer for FutureProducer<Listener> {
    fn native(&self) -> *mut RDKafka {
        self.client().native_ptr()
    }
}

impl Bearer for BaseConsumer<Listener> {
    fn native(&self) -> *mut RDKafka {
        self.client().native_ptr()
    }
}

impl Bearer for AdminClient<Listener> {
    fn native(&self) -> *mut RDKafka {
        self.inner().native_ptr()
    }
}

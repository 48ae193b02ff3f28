//! A client for `/watch`.

use serde_json::Value;
use tokio::time::timeout;

use super::TIMEOUT;
use crate::support::cluster::NodeProcess;

pub(super) struct Stream {
    response: reqwest::Response,
    /// All text received so far.
    pub(super) received: String,
    read_bytes: usize,
    pub(super) last_id: String,
}

impl Stream {
    /// Connects and reads the `hello` event.
    pub(super) async fn open(node: &NodeProcess, token: &str, last_id: Option<&str>) -> Self {
        let client = reqwest::Client::builder().no_proxy().build().expect("a client");
        let mut request = client.get(format!("{}/watch", node.url())).bearer_auth(token);
        if let Some(id) = last_id {
            request = request.header("last-event-id", id);
        }
        let response = request.send().await.expect("a response");
        assert_eq!(response.status(), 200);
        assert_eq!(response.headers()["x-accel-buffering"], "no");
        let mut stream =
            Self { response, received: String::new(), read_bytes: 0, last_id: String::new() };
        assert_eq!(stream.next().await.expect("a greeting").0, "hello");
        stream
    }

    async fn next(&mut self) -> Option<(String, Value)> {
        loop {
            let Some((message, _)) = self.received.get(self.read_bytes..)?.split_once("\n\n")
            else {
                let chunk = self.response.chunk().await.ok()??;
                self.received.push_str(&String::from_utf8_lossy(&chunk));
                continue;
            };
            self.read_bytes += message.len() + 2;
            let field = |name| message.lines().find_map(|line| line.strip_prefix(name));
            if let Some(event) = field("event: ") {
                self.last_id = field("id: ").expect("each message has an id").to_owned();
                return Some((
                    event.to_owned(),
                    serde_json::from_str(field("data: ")?).expect("JSON"),
                ));
            }
        }
    }

    /// Reads until a matching event arrives, and returns its data.
    pub(super) async fn until(&mut self, event: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let reading = async {
            loop {
                let (name, data) = self.next().await?;
                if name == event && is_wanted(&data) {
                    return Some(data);
                }
            }
        };
        let found = timeout(TIMEOUT, reading).await.ok().flatten();
        found.unwrap_or_else(|| panic!("no matching `{event}` arrived:\n{}", self.received))
    }

    /// Reads until a change to `path` arrives, and returns that change.
    pub(super) async fn change_of(&mut self, path: &str) -> Value {
        let find =
            |changes: &Value| changes.as_array()?.iter().find(|one| one["path"] == path).cloned();
        find(&self.until("changed", |changes| find(changes).is_some()).await).expect("it was found")
    }

    pub(super) async fn wait_closed(mut self) {
        timeout(TIMEOUT, async { while self.next().await.is_some() {} })
            .await
            .expect("the stream ends");
    }
}

//! An OpenID provider on loopback, which sends scripted responses and records the requests.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

use peat_gateway_identity::oidc::{Checker, ClientAuth, ClientKey, Settings};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::fetcher;

pub(super) const NOW_MS: u64 = 1_800_000_000_000;
pub(super) const NOW_S: u64 = NOW_MS / 1000;
/// Has characters that HTTP Basic and forms must encode.
pub(super) const SECRET: &str = "s3:c&r t";

pub(super) struct Provider {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

pub(super) struct State {
    pub(super) discovery: Value,
    pub(super) key: ClientKey,
    responses: VecDeque<(u16, String)>,
    requests: Vec<Value>,
}

impl Provider {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let mut discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
        for name in ["token", "userinfo", "introspection", "device_authorization", "end_session"] {
            discovery[format!("{name}_endpoint")] = format!("{url}/{name}").into();
        }
        let state =
            State { discovery, key: new_key(), responses: VecDeque::new(), requests: Vec::new() };
        let provider = Self { url, state: Arc::new(Mutex::new(state)) };
        let state = provider.state.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // The client closes the connection if a response is too large.
                serve(BufReader::new(stream), &state).await.ok();
            }
        });
        provider
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }

    pub(super) fn checker(&self) -> Checker {
        self.checker_with(json!({}), Some(SECRET))
    }

    pub(super) fn checker_with(&self, changes: Value, secret: Option<&str>) -> Checker {
        let settings = merged(json!({"issuer_url": self.url, "client_id": "gateway"}), changes);
        let settings = serde_json::from_value(settings).expect("known settings");
        Checker::new(settings, secret.map(|secret| secret.to_owned().into()), fetcher())
    }

    /// Queues the response to the next request other than for discovery or keys.
    pub(super) fn respond(&self, status: u16, body: impl ToString) {
        self.state().responses.push_back((status, body.to_string()));
    }

    /// Takes the recorded requests: their form parameters, with `request` and `authorization` added.
    pub(super) fn requests(&self) -> Vec<Value> {
        std::mem::take(&mut self.state().requests)
    }

    /// Returns Ann's ID token with these changes.
    pub(super) fn id_token(&self, changes: Value) -> String {
        let usual = json!({
            "iss": self.url, "aud": "gateway", "sub": "ann", "iat": NOW_S, "exp": NOW_S + 600, "nonce": "n",
            "email": "ann@example.com", "email_verified": true, "groups": ["pilots"],
        });
        self.state().key.sign(&merged(usual, changes), |_| true).expect("a signature")
    }

    /// Returns a token response whose ID token has these changes.
    pub(super) fn tokens(&self, changes: Value) -> Value {
        json!({"token_type": "Bearer", "access_token": "access", "id_token": self.id_token(changes)})
    }
}

/// Replaces the members of an object. `null` removes one.
pub(super) fn merged(mut object: Value, changes: Value) -> Value {
    let members = object.as_object_mut().expect("an object");
    members.extend(changes.as_object().expect("an object").clone());
    members.retain(|_, value| !value.is_null());
    object
}

pub(super) fn new_key_pem() -> String {
    rcgen::KeyPair::generate().expect("a key").serialize_pem()
}

pub(super) fn new_key() -> ClientKey {
    let settings = Settings { client_auth: Some(ClientAuth::PrivateKeyJwt), ..Settings::default() };
    ClientKey::of(&settings, Some(&new_key_pem())).ok().flatten().expect("a supported key")
}

async fn serve(mut stream: BufReader<TcpStream>, state: &Mutex<State>) -> std::io::Result<()> {
    let mut lines = (&mut stream).lines();
    let mut headers = BTreeMap::new();
    let target = lines.next_line().await?.unwrap_or_default().replace(" HTTP/1.1", "");
    while let Some((name, value)) = lines.next_line().await?.unwrap_or_default().split_once(": ") {
        headers.insert(name.to_lowercase(), value.to_owned());
    }
    let length = headers.get("content-length").map_or(0, |text| text.parse().expect("a number"));
    let mut form = vec![0; length];
    stream.read_exact(&mut form).await?;
    let mut request =
        merged(json!({"request": target}), json!({"authorization": headers.get("authorization")}));
    for (name, value) in form_urlencoded::parse(&form) {
        assert_eq!(headers["content-type"], "application/x-www-form-urlencoded");
        assert!(request[&*name].is_null(), "{name} is sent twice");
        request[&*name] = value.into();
    }
    let (status, body) = {
        let mut state = state.lock().expect("no panic");
        match target.as_str() {
            "GET /.well-known/openid-configuration" => (200, state.discovery.to_string()),
            "GET /keys" => (200, state.key.key_set().to_string()),
            _ => {
                state.requests.push(request);
                state.responses.pop_front().expect("a scripted response")
            }
        }
    };
    // The content type is wrong on purpose.
    let head = format!("HTTP/1.1 {status} -\r\ncontent-type: text/plain\r\nconnection: close");
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await
}

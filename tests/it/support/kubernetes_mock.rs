//! A mock of the few Kubernetes API objects that a node uses. `.ci/kubernetes` runs against the real API.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use axum::extract::{Path, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

/// The only token that the mock accepts.
pub const TOKEN: &str = "token-of-the-service-account";
/// The only namespace that the mock has.
pub const NAMESPACE: &str = "peat";

/// Objects by `kind/name`.
type Objects = Arc<Mutex<BTreeMap<String, Value>>>;

/// The mock, on a free loopback port. Every object exists, and is initially empty.
pub struct KubernetesMock {
    /// The value for `PEAT_KUBERNETES_URL`.
    pub url: String,
    objects: Objects,
    _server: AbortOnDropHandle<()>,
}

impl KubernetesMock {
    /// Starts the mock on a free loopback port.
    pub async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("its address"));
        let objects = Objects::default();
        let path = |group: &str| format!("/{group}/namespaces/{NAMESPACE}/{{*object}}");
        let routes = Router::new()
            .route(&path("api/v1"), get(handle).patch(handle).delete(handle))
            .route(&path("apis/apps/v1"), get(handle).patch(handle))
            .route(&path("apis/batch/v1"), get(handle).patch(handle))
            .with_state(objects.clone());
        let server = async { axum::serve(listener, routes).await.expect("the mock serves") };
        Self { url, objects, _server: AbortOnDropHandle::new(tokio::spawn(server)) }
    }

    /// Returns the object `kind/name`.
    pub fn get(&self, object: &str) -> Value {
        self.objects.lock().expect("no panic").get(object).cloned().unwrap_or_default()
    }

    /// Replaces the object `kind/name`.
    pub fn put(&self, object: &str, value: Value) {
        self.objects.lock().expect("no panic").insert(object.to_owned(), value);
    }

    /// Applies a JSON merge patch to the object `kind/name`.
    pub fn patch(&self, object: &str, patch: Value) {
        merge(self.objects.lock().expect("no panic").entry(object.to_owned()).or_default(), patch);
    }
}

/// Applies a JSON merge patch (RFC 7386).
fn merge(target: &mut Value, patch: Value) {
    let Value::Object(fields) = patch else {
        *target = patch;
        return;
    };
    for (name, value) in fields {
        merge(&mut target[name], value);
    }
    if let Some(fields) = target.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
}

async fn handle(
    State(objects): State<Objects>,
    Path(object): Path<String>,
    method: Method,
    headers: HeaderMap,
    patch: String,
) -> Result<(StatusCode, Json<Value>), StatusCode> {
    if headers.get("authorization").is_none_or(|given| *given != format!("Bearer {TOKEN}")) {
        return Err(StatusCode::UNAUTHORIZED);
    }
    let mut objects = objects.lock().expect("no panic");
    let object = object.trim_end_matches("/status").to_owned();
    let object = objects.entry(object).or_insert_with(|| json!({}));
    if method == Method::DELETE {
        object["metadata"]["deletionGracePeriodSeconds"] = json!(60);
    } else if method == Method::PATCH {
        let patch: Value = serde_json::from_str(&patch).map_err(|_| StatusCode::BAD_REQUEST)?;
        let uid = &patch["metadata"]["uid"];
        // A test can't replace an object between a node's read and its patch, so this field makes every UID stale.
        if let Some(count) = object["stalePatches"].as_u64().filter(|_| uid.is_string()) {
            object["stalePatches"] = json!(count + 1);
            // The real API validates the patched object, in which the UID has changed.
            let message =
                format!("Pod is invalid: metadata.uid: Invalid value: {uid}: field is immutable");
            return Ok((StatusCode::UNPROCESSABLE_ENTITY, Json(json!({ "message": message }))));
        }
        merge(object, patch);
    }
    Ok((StatusCode::OK, Json(object.clone())))
}

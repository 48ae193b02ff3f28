//! The rules for secrets hold for every secret that a file can refer to.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::files::Desired;
use super::live::{Live, Stored};
use super::plan::{Options, Plan};

/// A resource with secrets.
struct Holder {
    /// The type in the format's schema that has the secret fields.
    schema: &'static str,
    list: &'static str,
    /// The list's entry, without secrets.
    entry: Value,
    /// The JSON pointer of the object with the secret fields.
    at: &'static str,
    /// The secrets that the other side receives, and that can be removed.
    transmitted: &'static [&'static str],
    /// The pointer and a new value of a field that isn't a part of the address.
    edit: Option<(&'static str, Value)>,
    /// The pointers and new values of fields that are.
    moves: Vec<(&'static str, Value)>,
}

const OF_WEBHOOK: &[&str] = &["credentials.bearer_token", "credentials.headers"];
const LOGIN: &[&str] = &["credentials.password", "credentials.user"];

fn holders() -> Vec<Holder> {
    let webhook = json!({ "Webhook": { "url": "https://a.example/in" } });
    let reference = json!({ "env": "X" });
    let sink = |sink_type: Value, transmitted, edit, moves| Holder {
        schema: "Sink",
        list: "sinks",
        entry: json!({ "name": "out", "sink_type": sink_type }),
        at: "",
        transmitted,
        edit: Some(edit),
        moves,
    };
    vec![
        sink(
            webhook.clone(),
            OF_WEBHOOK,
            ("/sink_type/Webhook/batch_max", json!(5)),
            vec![
                ("/sink_type/Webhook/url", json!("https://b.example/in")),
                ("/sink_type/Webhook/url", json!("https://a.example/other")),
                ("/credentials/ca", reference.clone()),
            ],
        ),
        sink(
            json!({ "Kafka": { "brokers": "a:1", "topic": "t", "tls": true, "sasl": "PLAIN" } }),
            LOGIN,
            ("/sink_type/Kafka/topic", json!("other")),
            vec![
                ("/sink_type/Kafka/brokers", json!("b:1")),
                ("/sink_type/Kafka/tls", json!(false)),
                ("/options/kafka/oauth_token_url", json!("https://b.example")),
            ],
        ),
        sink(
            json!({ "File": { "name": "f" } }),
            LOGIN,
            ("/sink_type/File/name", json!("other")),
            vec![("/options/s3/url", json!("s3://other"))],
        ),
        Holder {
            schema: "Provider",
            list: "providers",
            entry: json!({ "idp_id": "sso", "oidc": { "issuer_url": "https://a.example", "client_id": "c" } }),
            at: "",
            transmitted: &["client_secret"],
            edit: Some(("/oidc/client_auth", json!("client_secret_post"))),
            moves: vec![("/oidc/issuer_url", json!("https://b.example"))],
        },
        Holder {
            schema: "AuditForwarding",
            list: "settings",
            entry: json!({ "audit_forwarding": { "sink_type": webhook } }),
            at: "/audit_forwarding",
            transmitted: OF_WEBHOOK,
            edit: Some(("/audit_forwarding/sink_type/Webhook/batch_max", json!(5))),
            moves: vec![
                ("/audit_forwarding/sink_type/Webhook/url", json!("https://a.example/in?b")),
                ("/audit_forwarding/sink_type", json!({ "File": { "name": "f" } })),
            ],
        },
        Holder {
            schema: "Notifier",
            list: "settings",
            entry: json!({ "notifier": { "name": "ops", "url": reference } }),
            at: "/notifier",
            transmitted: OF_WEBHOOK,
            edit: Some(("/notifier/delay_ms", json!(5))),
            moves: vec![("/notifier/credentials/ca", reference)],
        },
        Holder {
            schema: "ApplicationKey",
            list: "settings",
            entry: json!({ "formation": "field" }),
            at: "/application_key",
            transmitted: &["key"],
            edit: None,
            moves: Vec::new(),
        },
    ]
}

/// What a file says about a stored secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Says {
    Reference,
    Nothing,
    Remove,
}

impl Holder {
    fn files(&self, says: &[Says], edit: Option<&(&str, Value)>) -> Desired {
        let mut entry = self.entry.clone();
        for (path, says) in self.transmitted.iter().zip(says) {
            let value = match says {
                Says::Reference => json!({ "env": "X" }),
                Says::Nothing => continue,
                Says::Remove => json!("remove"),
            };
            set(&mut entry, &format!("{}/{}", self.at, path.replace('.', "/")), value);
        }
        if let Some((pointer, value)) = edit {
            set(&mut entry, pointer, value.clone());
        }
        let mut organization = json!({ "org_id": "acme" });
        organization[self.list] = json!([entry]);
        let file = tempfile::NamedTempFile::new().unwrap();
        let document = json!({ "version": 1, "organizations": [organization] });
        std::fs::write(&file, document.to_string()).unwrap();
        Desired::read(&[file.path().to_owned()]).unwrap()
    }

    fn cluster(&self) -> Live {
        let mut live = Live::default();
        for declared in self.files(&[Says::Reference; 2], None).resources {
            let resource = declared.resource;
            let key = resource.key();
            live.resources.insert(key, Stored { resource, id: String::new(), revision: None });
        }
        live
    }

    fn paths_with(&self, says: &[Says], wanted: Says) -> Vec<&'static str> {
        let all = self.transmitted.iter().zip(says);
        all.filter(|(_, says)| **says == wanted).map(|(path, _)| *path).collect()
    }
}

fn set(object: &mut Value, pointer: &str, value: Value) {
    *pointer.split('/').skip(1).fold(object, |object, key| &mut object[key]) = value;
}

#[test]
fn only_remove_removes_a_secret_and_none_is_kept_for_a_new_address() {
    let all = [Says::Reference, Says::Nothing, Says::Remove];
    for holder in holders() {
        let live = holder.cluster();
        let in_place = [None, holder.edit.as_ref()].map(|edit| (edit, false));
        let edits = in_place.into_iter().chain(holder.moves.iter().map(|edit| (Some(edit), true)));
        for (edit, moves) in edits {
            for says in all.into_iter().flat_map(|first| all.map(|second| [first, second])) {
                let desired = holder.files(&says, edit);
                for update_secrets in [false, true] {
                    let case = format!("{} {edit:?} {says:?} {update_secrets}", holder.schema);
                    let plan = Plan::new(&desired, &live, Options { prune: true, update_secrets });
                    let secrets = || plan.changes.iter().map(|change| &change.secrets);
                    let removed: Vec<&String> = secrets().flat_map(|one| &one.removed).collect();
                    assert_eq!(removed, holder.paths_with(&says, Says::Remove), "{case}");

                    let omitted = holder.paths_with(&says, Says::Nothing);
                    let conflict = plan.changes.iter().find_map(|change| change.conflict.clone());
                    assert_eq!(conflict.is_some(), moves && !omitted.is_empty(), "{case}");
                    if let Some(conflict) = conflict {
                        assert!(conflict.ends_with(&omitted.join(", ")), "{case}: {conflict}");
                    }

                    let sent = secrets().flat_map(|one| &one.sent).map(|(path, _)| path.as_str());
                    let sent: Vec<&str> =
                        sent.filter(|path| holder.transmitted.contains(path)).collect();
                    if moves || update_secrets {
                        assert_eq!(sent, holder.paths_with(&says, Says::Reference), "{case}");
                    } else if edit.is_none() {
                        assert!(sent.is_empty(), "{case}");
                    }
                }
            }
        }
    }
}

#[test]
fn every_type_with_a_secret_in_the_format_has_a_holder() {
    let schema: Value = serde_json::from_str(&super::format::schema()).unwrap();
    let has_secret = |definition: &Value| {
        let text = definition.to_string();
        text.contains("$defs/SecretRef") || text.contains("$defs/Credentials")
    };
    let definitions = schema["$defs"].as_object().unwrap().iter();
    let mut found: BTreeSet<&str> =
        definitions.filter(|(_, one)| has_secret(one)).map(|(name, _)| name.as_str()).collect();
    found.remove("Credentials");
    assert_eq!(found, holders().iter().map(|holder| holder.schema).collect());
}

#[test]
fn saml_keys_are_not_deleted_by_omitting_their_names() {
    let holder = Holder {
        schema: "Provider",
        list: "providers",
        entry: json!({ "idp_id": "sso", "saml": { "metadata_url": "https://a.example", "key_names": ["new"] } }),
        at: "",
        transmitted: &[],
        edit: Some(("/saml", json!({ "metadata_url": "https://a.example" }))),
        moves: Vec::new(),
    };
    let desired = holder.files(&[], holder.edit.as_ref());
    let live = holder.cluster();
    let plan = Plan::new(&desired, &live, Options { prune: false, update_secrets: false });
    assert!(plan.changes[0].conflict.as_ref().unwrap().contains(r#"`key_names: ["new"]`"#));
}

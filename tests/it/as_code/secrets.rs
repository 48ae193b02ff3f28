//! No command deletes a secret that it doesn't mention, or sends it to another address.

use std::future::ready;
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Site, assert_has};
use crate::support::webhook::Receiver;
use crate::support::{self, wait_for};

const SIGNING_SECRET: &str = "whsec_Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5";
const APPLICATION_KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
const KEY_PATH: &str = "/orgs/acme/formations/field/application-key";
const FORWARDING: &str = "/orgs/acme/audit/forwarding";
const NOTIFIER: &str = "/orgs/acme/notifiers/ops";
const ELSEWHERE: &str = "http://127.0.0.1:9/";

/// An organization with every kind of secret.
struct Fixture {
    site: Site,
    sink_path: String,
    of_sink: Receiver,
    of_notifier: Receiver,
    of_forwarding: Receiver,
}

impl Fixture {
    async fn start() -> Self {
        let site = Site::start(false).await;
        let of_sink = Receiver::start().await;
        let of_notifier = Receiver::start().await;
        let of_forwarding = Receiver::start().await;
        for receiver in [&of_sink, &of_notifier, &of_forwarding] {
            receiver.trust(SIGNING_SECRET);
        }
        let api = &site.api;
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        api.create("/orgs/acme/formations", &json!({ "app_id": "field" })).await;
        let provider = json!({ "idp_id": "sso", "issuer_url": "https://127.0.0.1:9", "client_id": "c", "client_secret": "s" });
        api.create("/orgs/acme/idps", &provider).await;
        let credentials = json!({ "signing_secret": SIGNING_SECRET, "bearer_token": "token", "headers": { "x-key": "header" } });
        let webhook = |receiver: &Receiver| json!({ "Webhook": { "url": receiver.url } });
        let sink =
            json!({ "name": "hook", "sink_type": webhook(&of_sink), "credentials": credentials });
        let sink = api.create("/orgs/acme/sinks", &sink).await;
        for (path, body) in [
            (KEY_PATH, json!({ "key": APPLICATION_KEY })),
            (NOTIFIER, json!({ "url": of_notifier.url, "credentials": credentials })),
            (
                FORWARDING,
                json!({ "sink_type": webhook(&of_forwarding), "credentials": credentials }),
            ),
        ] {
            let response = api.send(Method::PUT, path, Some(&body), &[]).await.expect("a response");
            assert_eq!(response.status, 200, "{response:?}");
        }
        let sink_path = format!("/orgs/acme/sinks/{}", sink["sink_id"].as_str().expect("an ID"));
        Self { site, sink_path, of_sink, of_notifier, of_forwarding }
    }

    /// Asserts which token and header each webhook now receives, in requests with the original signature.
    async fn assert_receive(&self, token: Option<&str>, header: Option<&str>) {
        let counts = [&self.of_sink, &self.of_notifier].map(|one| one.requests().len());
        self.site.ok("sink test hook --org acme");
        self.site.ok("notifier test ops --org acme");
        // Only an entry that is made now is certain to be forwarded with the current credentials.
        let name = format!("Marker {} end", counts[0]);
        self.site.api.patch("/orgs/acme", &json!({ "display_name": name })).await;
        let forwarded = wait_for("the audit entry", Duration::from_secs(60), || {
            let mut requests = self.of_forwarding.requests().into_iter();
            ready(requests.find(|(_, body)| body.contains(&name)).ok_or("none"))
        })
        .await;
        self.site.api.patch("/orgs/acme", &json!({ "display_name": "Acme" })).await;
        let tested = [
            self.of_sink.requests().remove(counts[0]),
            self.of_notifier.requests().remove(counts[1]),
        ];
        for (headers, body) in tested.into_iter().chain([forwarded]) {
            let bearer = headers.get("authorization").and_then(|one| one.strip_prefix("Bearer "));
            assert_eq!(bearer, token, "{body}");
            assert_eq!(headers.get("x-key").map(String::as_str), header, "{body}");
        }
    }

    /// Returns whether the application key and the provider's secret are set.
    async fn others(&self) -> [Value; 2] {
        let key = self.site.api.read(KEY_PATH).await;
        let provider = self.site.api.read("/orgs/acme/idps/sso").await;
        [key["configured"].clone(), provider["has_secret"].clone()]
    }

    /// Writes an edited export, in which `edit` has changed the object that has each resource's secrets.
    fn write_edited(&self, edit: impl Fn(&mut Value)) {
        let mut document = self.site.run("export --org acme -o json").json();
        let organization = &mut document["organizations"][0];
        edit(&mut organization["sinks"][0]);
        edit(&mut organization["providers"][0]);
        for entry in organization["settings"].as_array_mut().expect("a list") {
            for key in ["audit_forwarding", "notifier", "application_key"] {
                if let Some(setting) = entry.get_mut(key) {
                    edit(setting);
                }
            }
        }
        self.site.write("edited.yaml", document.to_string());
    }
}

fn omit(object: &mut Value, fields: &[&str]) {
    object.as_object_mut().expect("an object").retain(|name, _| !fields.contains(&name.as_str()));
}

fn replace(object: &mut Value, pointer: &str, value: Value) {
    if let Some(field) = object.pointer_mut(pointer) {
        *field = value;
    }
}

/// `--prune` deleted the application key that an auditor's export lacked.
#[test]
fn export_of_any_role_applies_without_a_change() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        let site = &fixture.site;
        let mut exporters = Vec::new();
        for role in site.api.read("/access/roles").await.as_array().unwrap() {
            let name = role["role"].as_str().unwrap();
            let is_platform = role["scope"] == "platform";
            let mut body = json!({ "name": name, "role": name });
            if !is_platform {
                body["org_id"] = "acme".into();
            }
            let token = site.api.create("/access/tokens", &body).await;
            let command = if is_platform { "export" } else { "export --org acme" };
            let exported = site.run_as(token["secret"].as_str().unwrap(), command);
            if exported.code != 0 {
                continue;
            }
            exporters.push(name.to_owned());
            // Without its comments, the file doesn't say what the role couldn't read, as in 0.1.1.
            site.write("all.yaml", exported.stdout.split_once("# Not exported").unwrap().0);
            assert_has(&site.ok("apply -f all.yaml --prune"), &["No changes"]);
        }
        assert_eq!(exporters, ["platform-admin", "platform-auditor", "org-admin", "org-auditor"]);
        assert_eq!(fixture.others().await, [true, true]);
    });
}

/// Editing audit forwarding dropped its token, and `--update-secrets` dropped a notifier's.
#[test]
fn apply_keeps_omitted_secrets_at_their_address_until_the_file_removes_them() {
    support::runtime().block_on(async {
        let mut fixture = Fixture::start().await;
        assert_has(
            &fixture.site.ok("export"),
            &[
                "SECRET__ACME__AUDIT__FORWARDING__BEARER_TOKEN",
                "SECRET__ACME__NOTIFIER__OPS__HEADERS",
            ],
        );
        fixture.site.set("SECRET__ACME__NOTIFIER__OPS__URL", &fixture.of_notifier.url);
        fixture.site.set("SECRET__ACME__FORMATION__FIELD__APPLICATION_KEY", APPLICATION_KEY);
        fixture.site.set("TOKEN", "rotated");

        fixture.write_edited(|object| {
            omit(object, &["credentials", "client_secret"]);
            if let Some(webhook) = object.pointer_mut("/sink_type/Webhook") {
                webhook["requests_max"] = 2.into();
            }
            replace(object, "/oidc/client_id", "other".into());
        });
        let output = fixture.site.ok("apply -f edited.yaml --prune --update-secrets");
        assert_has(
            &output,
            &["Kept: credentials.headers of setting acme/audit_forwarding", "applied 5 of 5"],
        );
        fixture.assert_receive(Some("token"), Some("header")).await;
        assert_eq!(fixture.others().await, [true, true]);

        fixture.write_edited(|object| {
            omit(object, &["credentials", "client_secret"]);
            replace(object, "/sink_type/Webhook/url", ELSEWHERE.into());
            replace(object, "/oidc/issuer_url", "https://127.0.0.1:7".into());
        });
        let rejected = fixture.site.run("apply -f edited.yaml").failed(4);
        assert_has(
            &rejected,
            &["found 3 problems", "`remove`: credentials.bearer_token, credentials.headers"],
        );

        // Only the gateway can tell that a secret URL has changed.
        fixture.write_edited(|object| {
            omit(object, &["credentials", "client_secret"]);
            replace(object, "/url", json!({ "file": "moved.url" }));
        });
        fixture.site.write("moved.url", format!("{}/other", fixture.of_notifier.url));
        let rejected = fixture.site.run("apply -f edited.yaml --update-secrets").failed(1);
        assert_has(&rejected, &["remove them: bearer_token, headers"]);

        fixture.write_edited(|object| {
            omit(object, &["client_secret"]);
            replace(object, "/credentials", json!({ "bearer_token": { "env": "TOKEN" } }));
        });
        let output = fixture.site.ok("apply -f edited.yaml --update-secrets");
        assert_eq!(
            output.matches("sends credentials.bearer_token from the variable TOKEN").count(),
            3
        );
        fixture.assert_receive(Some("rotated"), Some("header")).await;

        fixture.write_edited(|object| {
            for pointer in ["/credentials/headers", "/client_secret", "/key"] {
                replace(object, pointer, "remove".into());
            }
        });
        let output = fixture.site.ok("apply -f edited.yaml");
        assert_eq!(output.matches("removes the secret credentials.headers").count(), 3, "{output}");
        assert_has(&output, &["removes the secret client_secret", "removes the secret key"]);
        fixture.assert_receive(Some("rotated"), None).await;
        assert_eq!(fixture.others().await, [false, false]);
        fixture.site.ok("diff -f edited.yaml");
    });
}

#[test]
fn commands_keep_credentials_and_the_gateway_never_redirects_them() {
    support::runtime().block_on(async {
        let fixture = Fixture::start().await;
        let site = &fixture.site;
        let set_forwarding = |url: &str| format!("audit forward set --org acme --webhook {url}");
        let set_notifier = |url: &str| format!("notifier set ops --org acme --webhook {url}");
        site.ok(&set_forwarding(&fixture.of_forwarding.url));
        site.ok(&set_notifier(&fixture.of_notifier.url));
        for command in [set_forwarding(ELSEWHERE), set_notifier(ELSEWHERE)] {
            assert_has(&site.run(&command).failed(4), &["bearer_token, headers"]);
        }
        let moved = json!({ "sink_type": { "Webhook": { "url": ELSEWHERE } }, "keep_credentials": ["headers"] });
        let response = site.api.send(Method::PATCH, &fixture.sink_path, Some(&moved), &[]).await;
        assert_eq!(response.unwrap().json()["code"], "credentials_required");
        fixture.assert_receive(Some("token"), Some("header")).await;

        site.write("token.json", r#"{"bearer_token": "new"}"#);
        for command in [
            set_forwarding(&fixture.of_forwarding.url),
            set_notifier(&fixture.of_notifier.url),
            "sink update hook --org acme".to_owned(),
        ] {
            let output = site.run(&format!("{command} --credentials-file token.json"));
            assert_has(&output.stderr, &["--credentials-file omits: headers"]);
        }
        fixture.assert_receive(Some("new"), None).await;
    });
}

#[test]
fn last_credential_of_a_sink_can_be_removed_but_not_one_that_it_needs() {
    support::runtime().block_on(async {
        let mut site = Site::start(false).await;
        site.set("KEY", "canary-canary-canary");
        let write = |fields: &str| {
            let sink = format!("{{name: f, sink_type: {{File: {{name: f}}}}, {fields}}}");
            site.write(
                "acme.yaml",
                format!("version: 1\norganizations: [{{org_id: acme, sinks: [{sink}]}}]"),
            );
        };
        write("credentials: {hash_key: {env: KEY}}, redact: {hash: [a]}");
        site.ok("apply -f acme.yaml");
        write("credentials: {hash_key: remove}, redact: {hash: [a]}");
        assert_has(&site.run("apply -f acme.yaml").failed(4), &["the sink hashes fields"]);
        write("credentials: {hash_key: remove}");
        site.ok("apply -f acme.yaml --yes");
        assert!(!site.ok("export").contains("hash_key"));
    });
}

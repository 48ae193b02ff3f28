//! Whatever the OpenAPI document can write survives an export, or the export names it.
//!
//! The test finds every field of every `PUT` and `PATCH`, and gives it a random value. A new route or field is included
//! without a change here. It fails the test unless the gateway accepts it, shows it, and exports it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use fastrand::Rng;
use serde_json::{Value, json};

use super::Site;
use crate::support::api::Api;
use crate::support::certificates::TestCa;
use crate::support::random::seeded_rng;
use crate::support::{self, now_ms};

/// The resources to create, and what a schema alone doesn't say.
static TABLE: LazyLock<String> = LazyLock::new(|| {
    std::fs::read_to_string(support::root().join("tests/it/as_code/settings.txt"))
        .expect("the table")
});

fn rows(kind: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLE
        .lines()
        .filter_map(move |line| line.strip_prefix(kind)?.strip_prefix(' ')?.split_once(' '))
}

fn row(kind: &str, key: &str) -> Option<&'static str> {
    rows(kind).find(|(own, _)| *own == key).map(|(_, rest)| rest)
}

/// A field that holds a value, such as `SinkOptions.presence`, and its JSON pointer in a request.
struct Field {
    name: String,
    pointer: String,
    schema: Value,
}

struct Model {
    schemas: Value,
    ca: TestCa,
}

impl Model {
    fn parse(&self, text: &str) -> Value {
        let der: String = self.ca.pem.lines().filter(|line| !line.starts_with('-')).collect();
        let text = text.replace("{pem}", &self.ca.pem.replace('\n', "\\n")).replace("{der}", &der);
        let text = text.replace("{crl}", &self.ca.empty_crl().replace('\n', "\\n"));
        let text = text.replace("{tomorrow}", &(now_ms() + 86_400_000).to_string());
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// Collects the fields in a schema. `name` is that of the field or type that has the schema.
    fn fields(&self, schema: &Value, name: &str, pointer: &str, found: &mut Vec<Field>) {
        if row("skip", name).is_some() || schema["type"] == "null" {
            return;
        }
        let is_leaf = row("value", name).is_some();
        let target = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        let choices = ["oneOf", "allOf"].iter().find_map(|key| schema[key].as_array());
        match (target, choices, schema["properties"].as_object()) {
            _ if is_leaf => {}
            (Some(target), ..) => {
                let schema = &self.schemas[target];
                // An enum that later releases may extend lists its known values first.
                let schema = schema["anyOf"].get(0).unwrap_or(schema);
                let name = if schema["enum"].is_array() { name } else { target };
                return self.fields(schema, name, pointer, found);
            }
            (_, Some(choices), _) => {
                return choices.iter().for_each(|one| self.fields(one, name, pointer, found));
            }
            (.., Some(properties)) => {
                for (key, one) in properties {
                    self.fields(one, &format!("{name}.{key}"), &format!("{pointer}/{key}"), found);
                }
                return;
            }
            _ if schema["items"].is_object() => {
                return self.fields(&schema["items"], name, &format!("{pointer}/0"), found);
            }
            _ => {}
        }
        found.push(Field {
            name: name.to_owned(),
            pointer: pointer.to_owned(),
            schema: schema.clone(),
        });
    }

    /// Returns the values to try in turn. Large numbers come first, so that no quota gets in the way.
    fn values(&self, field: &Field, rng: &mut Rng) -> Vec<Value> {
        if let Some(sample) = row("value", &field.name) {
            return vec![self.parse(&sample.replace("{n}", &rng.u32(..).to_string()))];
        }
        let kind = field.schema["type"].to_string();
        if let Some(mut choices) = field.schema["enum"].as_array().cloned() {
            rng.shuffle(&mut choices);
            choices
        } else if kind.contains("boolean") {
            vec![json!(true), json!(false)]
        } else if kind.contains("integer") {
            let lowest = [3_000_000_000, 100_000_000, 2_000_000, 100_000, 20_000, 400, 20, 2];
            lowest.map(|lowest: u64| json!(rng.u64(lowest..lowest * 3 / 2 + 1))).into()
        } else {
            // A made-up string could be taken for a host name.
            panic!("{} needs a `value` or a `skip` in settings.txt", field.name)
        }
    }
}

fn set(body: &mut Value, pointer: &str, value: Value) {
    let mut place = body;
    for key in pointer.split('/').skip(1) {
        if key == "0" && place.get(0).is_none() {
            *place = json!([null]);
        }
        place = if key == "0" { &mut place[0] } else { &mut place[key] };
    }
    *place = value;
}

/// Removes what each cluster generates or measures.
fn configured(mut view: Value) -> Value {
    match &mut view {
        Value::Object(fields) => {
            fields.retain(|name, _| {
                !rows("generated").any(|(_, all)| all.split(' ').any(|one| one == name))
            });
            fields.values_mut().for_each(|value| *value = configured(value.take()));
        }
        Value::Array(items) => items.iter_mut().for_each(|item| *item = configured(item.take())),
        _ => {}
    }
    view
}

/// Returns the paths that a route has in a cluster, each with the configuration of its owners and its own.
async fn instances(api: &Api, route: &str) -> BTreeMap<String, Vec<Value>> {
    let mut found = BTreeMap::from([(String::new(), Vec::new())]);
    for segment in route.split('/').skip(1) {
        for (path, views) in std::mem::take(&mut found) {
            let Some(parameter) = segment.strip_prefix('{') else {
                found.insert(format!("{path}/{segment}"), views);
                continue;
            };
            for item in api.read(&path).await.as_array().expect("a list") {
                let id = item.get(parameter.trim_end_matches('}')).unwrap_or_else(|| &item["name"]);
                let views = views.iter().cloned().chain([configured(item.clone())]).collect();
                found.insert(format!("{path}/{}", id.as_str().expect("an ID")), views);
            }
        }
    }
    for (path, views) in found.iter_mut().filter(|_| !route.ends_with('}')) {
        views.push(view(api, path).await);
    }
    found
}

async fn view(api: &Api, path: &str) -> Value {
    let path = match path.split_once("/notifiers/") {
        Some((owner, _)) => format!("{owner}/notifiers"),
        None => path.replace("/history/retention", "/history"),
    };
    configured(api.read(&path).await)
}

/// A request that the gateway accepts, and whose body is varied.
struct Template<'a> {
    method: &'a str,
    path: &'a str,
    base: &'a Value,
}

/// Gives as many fields as possible another value, and records why the others were rejected.
async fn fill(
    api: &Api,
    model: &Model,
    rng: &mut Rng,
    Template { method, path, base }: Template<'_>,
    mut fields: Vec<&Field>,
    results: &mut BTreeMap<String, Result<(), String>>,
) {
    let mut body = base.clone();
    let mut before = view(api, path).await;
    // A field may need a later one.
    for _ in 0..2 {
        for field in std::mem::take(&mut fields) {
            // A choice that the resource was created with has prerequisites, and may only be changed back to its default.
            let is_choice = field.schema["enum"].is_array()
                || field.schema["type"].to_string().contains("boolean");
            if is_choice && base.pointer(&field.pointer).is_some() {
                results.insert(field.name.clone(), Ok(()));
                continue;
            }
            let mut result = Err("the gateway doesn't show it".to_owned());
            for value in model.values(field, rng) {
                let mut changed = body.clone();
                set(&mut changed, &field.pointer, value);
                let response = api
                    .send(
                        method.to_uppercase().parse().expect("a method"),
                        path,
                        Some(&changed),
                        &[],
                    )
                    .await
                    .expect("a response");
                if response.status >= 300 {
                    assert!(response.status < 500, "{path} {changed}: {response:?}");
                    result = Err(format!("{path}: {}", response.json()["detail"]));
                    continue;
                }
                body = changed;
                if std::mem::replace(&mut before, view(api, path).await) != before {
                    result = Ok(());
                    break;
                }
            }
            fields.extend(result.is_err().then_some(field));
            if results.get(&field.name) != Some(&Ok(())) {
                results.insert(field.name.clone(), result);
            }
        }
    }
}

#[test]
fn every_setting_that_the_api_can_write_survives_an_export() {
    support::runtime().block_on(async {
        let mut rng = seeded_rng("settings");
        let (source, mut target) = tokio::join!(Site::start(true), Site::start(true));
        let document = source.api.read("/openapi.json").await;
        let model =
            Model { schemas: document["components"]["schemas"].clone(), ca: TestCa::new("cards") };
        let mut bases = BTreeMap::new();
        for method in ["POST", "PUT"] {
            for (path, body) in rows(method) {
                let body = model.parse(body);
                let created =
                    source.api.send(method.parse().unwrap(), path, Some(&body), &[]).await.unwrap();
                assert!(created.status < 300, "{path} {body}: {created:?}");
                let id = ["sink_id", "rule_id"]
                    .iter()
                    .find_map(|name| Some(format!("/{}", created.json()[name].as_str()?)));
                bases.insert(format!("{path}{}", id.unwrap_or_default()), body);
            }
        }

        let mut results = BTreeMap::new();
        let mut routes = BTreeSet::new();
        let mut unexported = Vec::new();
        for (route, item) in document["paths"].as_object().unwrap() {
            for method in ["put", "patch"].into_iter().filter(|method| item[method].is_object()) {
                if let Some(words) = row("unexported", route) {
                    unexported.push(words);
                    continue;
                }
                let mut fields = Vec::new();
                model.fields(
                    &item[method]["requestBody"]["content"]["application/json"]["schema"],
                    "",
                    "",
                    &mut fields,
                );
                // A provider's settings are fields of its request, but have a schema for each kind.
                for kind in
                    ["Oidc", "Saml", "Certificate"].iter().filter(|_| route.ends_with("{idp_id}"))
                {
                    model.fields(
                        &json!({ "$ref": format!("{kind}Settings") }),
                        "",
                        "",
                        &mut fields,
                    );
                }
                for Field { name, .. } in &fields {
                    results
                        .entry(name.clone())
                        .or_insert_with(|| Err("no resource has it".to_owned()));
                }
                let paths = instances(&source.api, route).await;
                assert!(!paths.is_empty(), "create a resource for {route} in settings.txt");
                for path in paths.keys() {
                    let base = bases.get(path).cloned().unwrap_or_else(|| json!({}));
                    // Only the fields of the resource's own kind of destination apply.
                    let applies = |field: &&Field| match field.pointer.strip_prefix("/sink_type/") {
                        Some(rest) => {
                            base["sink_type"].get(rest.split('/').next().unwrap()).is_some()
                        }
                        None => true,
                    };
                    let mut own: Vec<_> = fields.iter().filter(applies).collect();
                    // Of two fields that exclude each other, the other one then comes first.
                    if base["name"].as_str().is_some_and(|name| name.starts_with("reversed")) {
                        own.reverse();
                    }
                    fill(
                        &source.api,
                        &model,
                        &mut rng,
                        Template { method, path, base: &base },
                        own,
                        &mut results,
                    )
                    .await;
                }
                routes.insert(route);
            }
        }
        results.retain(|_, result| result.is_err());
        assert!(results.is_empty(), "these fields were never set: {results:#?}");

        let text = super::without_ports(&source.ok("export"));
        let (_, omitted) = text.split_once("# Not exported:").unwrap();
        super::assert_has(omitted, &unexported);
        for name in text.split_whitespace().filter(|word| word.starts_with("SECRET__")) {
            let secret = rows("secret").find(|(end, _)| name.ends_with(end));
            target.set(
                name,
                secret.unwrap_or_else(|| panic!("{name} needs a `secret` in settings.txt")).1,
            );
        }
        target.write("all.yaml", &text);
        target.ok("apply -f all.yaml --yes");
        for route in routes {
            let mut found = Vec::new();
            for site in [&source, &target] {
                let views = instances(&site.api, route).await.into_values();
                found.push(views.map(|views| json!(views).to_string()).collect::<BTreeSet<_>>());
            }
            let different: Vec<_> = found[0].symmetric_difference(&found[1]).collect();
            assert!(different.is_empty(), "{route}: {different:#?}");
        }
        assert_eq!(super::without_ports(&target.ok("export")), text);
        target.ok("diff -f all.yaml");
    });
}

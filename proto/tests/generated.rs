//! Checks that the generated code matches the `.proto` files, and that those stay compatible with earlier releases.

use std::collections::BTreeSet;
use std::path::PathBuf;

const FILES: [&str; 3] = [
    "peat/gateway/stored/v1/stored.proto",
    "peat/gateway/cluster/v1/cluster.proto",
    "peat/gateway/snapshot/v1/snapshot.proto",
];

fn root() -> PathBuf {
    std::env::var("CARGO_MANIFEST_DIR").expect("cargo sets the manifest directory").into()
}

#[test]
fn generated_code_is_fresh() {
    let root = root();
    let fresh = tempfile::tempdir().expect("temporary directory");
    let sources: Vec<_> = FILES.iter().map(|file| root.join(file)).collect();
    tonic_prost_build::configure()
        .out_dir(fresh.path())
        .bytes(".")
        .emit_rerun_if_changed(false)
        .compile_protos(&sources, std::slice::from_ref(&root))
        .expect("protoc runs (apt-get install protobuf-compiler)");
    let checked_in = root.join("src/gen");
    for entry in std::fs::read_dir(fresh.path()).expect("generated files") {
        let entry = entry.expect("generated file");
        let new = std::fs::read_to_string(entry.path()).expect("generated text");
        let place = checked_in.join(entry.file_name());
        let old = std::fs::read_to_string(&place).unwrap_or_default();
        // Writing an unchanged file would make Cargo recompile the workspace.
        if old != new && std::env::var_os("UPDATE").is_some() {
            std::fs::write(&place, &new).expect("write generated code");
            continue;
        }
        assert!(
            old == new,
            "{} is stale: run `UPDATE=1 cargo test --workspace --test generated`",
            place.display()
        );
    }
}

/// During an upgrade, nodes of two releases read each other's messages. `fields.txt` lists every field that was ever
/// released, and `UPDATE=1` only adds to the list.
#[test]
fn every_field_keeps_its_number_and_type_or_is_reserved() {
    let sources = FILES.map(|file| root().join(file));
    let files =
        tonic_prost_build::Config::new().load_fds(&sources, &[root()]).expect("protoc runs");
    let mut current = BTreeSet::new();
    let mut reserved = Vec::new();
    let mut messages = Vec::new();
    for file in &files.file {
        for message in &file.message_type {
            let name = format!("{}.{}", file.package(), message.name());
            assert!(message.nested_type.is_empty(), "nested messages of {name} would go unchecked");
            current.extend(message.field.iter().map(|field| {
                let kind =
                    field.type_name.as_deref().unwrap_or_else(|| field.r#type().as_str_name());
                format!("{name} {} {} {:?} {kind}", field.number(), field.name(), field.label())
            }));
            let numbers =
                message.reserved_range.iter().flat_map(|range| range.start()..range.end());
            messages.push(format!("{name} "));
            reserved.extend(numbers.map(|number| format!("{name} {number} ")));
        }
    }
    let path = root().join("tests/fields.txt");
    let listed = std::fs::read_to_string(&path).expect("the list of fields");
    let listed: BTreeSet<String> = listed.lines().map(str::to_owned).collect();
    for gone in listed.difference(&current) {
        let is_reserved = reserved.iter().any(|start| gone.starts_with(start));
        // A message can go only after every field that has it is reserved. The list keeps its name from being reused.
        let has_message = messages.iter().any(|start| gone.starts_with(start));
        assert!(
            is_reserved || !has_message,
            "{gone} was changed or removed: mark its number `reserved`, and use a new one"
        );
    }
    if std::env::var_os("UPDATE").is_some() {
        let all: String = listed.union(&current).flat_map(|line| [line, "\n"]).collect();
        return std::fs::write(path, all).expect("the list is written");
    }
    let new: Vec<_> = current.difference(&listed).collect();
    assert!(
        new.is_empty(),
        "{new:?} are new: run `UPDATE=1 cargo test --workspace --test generated`"
    );
}

//! Embeds the admin UI, and compiles `src/allocator.cc` into the binary.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// What the UI's build leaves in `ui/dist/site`.
const UI_FILES: [&str; 3] = ["index.html.br", "index.html.gz", "policy"];

fn main() {
    embed_ui();
    println!("cargo::rerun-if-changed=src/allocator.cc");
    // libmimalloc-sys sets this variable for the build scripts of its dependents.
    let headers =
        env::var_os("DEP_MIMALLOC_INCLUDE_DIR").expect("libmimalloc-sys names its headers");
    let objects = cc::Build::new()
        .cpp(true)
        .std("c++17")
        .include(headers)
        .file("src/allocator.cc")
        .compile_intermediates();
    // An object, not a library: a linker leaves out what it has found elsewhere.
    for object in objects {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

/// Copies the built UI to where `src/api/page` includes it from. Without a UI the copies are empty, so Node is optional.
fn embed_ui() {
    // This folder always exists. A missing path would make cargo run the script for every build.
    println!("cargo::rerun-if-changed=ui/dist");
    println!("cargo::rerun-if-env-changed=PEAT_UI");
    let read = |name| {
        fs::read(Path::new("ui/dist/site").join(name)).ok().filter(|bytes| !bytes.is_empty())
    };
    let files = UI_FILES.map(read);
    let is_built = files.iter().all(Option::is_some);
    match env::var("PEAT_UI").unwrap_or_default().as_str() {
        "required" if !is_built => println!(
            "cargo::error=PEAT_UI=required, but ui/dist/site lacks one of {UI_FILES:?}: run `npm ci && npm run build` in ui/"
        ),
        "required" | "" => {}
        other => println!("cargo::error=PEAT_UI is {other:?}: set it to `required`, or unset it"),
    }
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo names the output directory"));
    for (name, bytes) in UI_FILES.into_iter().zip(files) {
        let bytes = bytes.filter(|_| is_built).unwrap_or_default();
        fs::write(out.join(name), bytes).expect("the output directory is writable");
    }
}

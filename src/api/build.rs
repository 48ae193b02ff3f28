//! Embeds the admin UI.

use std::path::{Path, PathBuf};
use std::{env, fs};

/// What the UI's build leaves in `ui/dist/site`.
const UI_FILES: [&str; 3] = ["index.html.br", "index.html.gz", "policy"];

/// Copies the built UI to where `src/page` includes it from. Without a UI the copies are empty, so Node is optional.
fn main() {
    // This folder always exists. A missing path would make cargo run the script for every build.
    println!("cargo::rerun-if-changed=../../ui/dist");
    println!("cargo::rerun-if-env-changed=PEAT_UI");
    let read = |name| {
        fs::read(Path::new("../../ui/dist/site").join(name)).ok().filter(|bytes| !bytes.is_empty())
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

//! Embeds the admin UI.
//!
//! The UI comes from `ui/dist/site`. If that is missing, a release build, such as `cargo install`, builds a copy of
//! `ui` in cargo's output directory, so that it writes nothing into the checkout.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, io};

/// The UI's sources, relative to this package.
const UI: &str = "../../ui";
/// What the UI's build leaves in `dist/site`.
const UI_FILES: [&str; 4] = ["index.html.br", "index.html.gz", "map.js.gz", "policy"];
/// The entries of `ui` that are generated, and so are neither copied nor watched.
const GENERATED: [&str; 4] = [".svelte-kit", "dist", "node_modules", "test-results"];
/// The oldest Node.js release that can build the UI, as major and minor version.
const NODE_VERSION_MIN: (u32, u32) = (20, 19);
/// Number of lines of npm's output that are shown if it fails.
const NPM_LINES_SHOWN: usize = 5;

/// Copies the built UI to where `src/page` includes it from. Without a UI the copies are empty, so Node is optional.
fn main() {
    // This folder always exists. A missing path would make cargo run the script for every build.
    println!("cargo::rerun-if-changed={UI}/dist");
    println!("cargo::rerun-if-env-changed=PEAT_UI");
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo names the output directory"));
    let files = match read_site(Path::new(UI)) {
        Some(files) => Ok(files),
        None if env::var("PROFILE").is_ok_and(|profile| profile == "release") => {
            build(&out.join("ui"))
        }
        // `cargo check` and editors run this script too, and shouldn't download packages.
        None => Err("ui/dist/site is missing; run `.ci/ui build` and build again".to_owned()),
    };
    match (env::var("PEAT_UI").unwrap_or_default().as_str(), &files) {
        ("required" | "", Ok(_)) => {}
        ("required", Err(why)) => println!("cargo::error=PEAT_UI=required, but {why}"),
        ("", Err(why)) => println!("cargo::warning=building WITHOUT the admin UI: {why}"),
        (other, _) => {
            println!("cargo::error=PEAT_UI is {other:?}: set it to `required`, or unset it");
        }
    }
    for (name, bytes) in UI_FILES.into_iter().zip(files.unwrap_or_default()) {
        fs::write(out.join(name), bytes).expect("the output directory is writable");
    }
}

/// Returns the content of [`UI_FILES`], or `None` if one is missing or empty.
fn read_site(ui: &Path) -> Option<[Vec<u8>; 4]> {
    let files = UI_FILES.map(|name| fs::read(ui.join("dist/site").join(name)).unwrap_or_default());
    files.iter().all(|bytes| !bytes.is_empty()).then_some(files)
}

/// Builds the UI in a scratch directory. The error is one line that gives the cause and the remedy.
fn build(scratch: &Path) -> Result<[Vec<u8>; 4], String> {
    // Try again after Node.js is installed in another directory.
    check_node().inspect_err(|_| println!("cargo::rerun-if-env-changed=PATH"))?;
    drop(fs::remove_dir_all(scratch));
    copy_sources(Path::new(UI), scratch)
        .map_err(|error| format!("failed to copy ui/ to {}: {error}", scratch.display()))?;
    // With NODE_ENV=production, npm would omit the build tools.
    npm(scratch, &["ci", "--include=dev", "--prefer-offline", "--loglevel=error"])?;
    npm(scratch, &["run", "build"])?;
    let files = read_site(scratch);
    drop(fs::remove_dir_all(scratch));
    files.ok_or_else(|| format!("`npm run build` didn't create all of {UI_FILES:?}"))
}

fn check_node() -> Result<(), String> {
    let output = Command::new("node").arg("--version").output();
    let version = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned());
    let version = version.ok().filter(|version| !version.is_empty());
    let parsed = version.as_deref().and_then(|version| {
        let mut numbers = version.trim_start_matches('v').split('.');
        Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
    });
    if parsed.is_some_and(|found: (u32, u32)| found >= NODE_VERSION_MIN) {
        return Ok(());
    }
    let (major, minor) = NODE_VERSION_MIN;
    let found = version.map_or_else(|| "not on PATH".to_owned(), |found| format!("at {found}"));
    Err(format!("Node.js is {found}; install Node.js {major}.{minor} or later and build again"))
}

fn copy_sources(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name();
        if from == Path::new(UI) {
            if GENERATED.iter().any(|generated| name == *generated) {
                continue;
            }
            println!("cargo::rerun-if-changed={}", path.display());
        }
        if path.is_dir() {
            copy_sources(&path, &to.join(name))?;
        } else {
            fs::copy(&path, to.join(name))?;
        }
    }
    Ok(())
}

fn npm(directory: &Path, arguments: &[&str]) -> Result<(), String> {
    let failed = |why: String| {
        format!("`npm {}` failed ({why}); fix that and build again", arguments.join(" "))
    };
    let mut command = Command::new("npm");
    let output = command.args(arguments).current_dir(directory).stdin(Stdio::null()).output();
    let output = output.map_err(|error| failed(error.to_string()))?;
    if output.status.success() {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    let lines = errors.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<&str> = lines.take(NPM_LINES_SHOWN).collect();
    Err(failed(format!("{}: {}", output.status, lines.join(" / "))))
}

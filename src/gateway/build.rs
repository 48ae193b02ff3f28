//! Compiles `allocator.cc` into the binary.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=src/gateway/allocator.cc");
    // libmimalloc-sys sets this variable for the build scripts of its dependents.
    let headers =
        env::var_os("DEP_MIMALLOC_INCLUDE_DIR").expect("libmimalloc-sys names its headers");
    let mut build = cc::Build::new();
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if env::var_os("ROCKSDB_LIB_DIR").is_some() {
        build.define("PREBUILT_ROCKSDB", None);
    }
    let objects = build
        .cpp(true)
        .std("c++17")
        .include(headers)
        .file("src/gateway/allocator.cc")
        .compile_intermediates();
    // An object, not a library: a linker leaves out what it has found elsewhere.
    for object in objects {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

//! Compiles `allocator.cc` into the binary, and `kafka_tls.c` into that of the FIPS build.

use std::env;

fn main() {
    link_allocator();
    if env::var_os("CARGO_FEATURE_FIPS").is_some() {
        restrict_kafka_tls();
    }
}

fn link_allocator() {
    println!("cargo::rerun-if-changed=src/gateway/allocator.cc");
    // libmimalloc-sys sets this variable for the build scripts of its dependents.
    let headers =
        env::var_os("DEP_MIMALLOC_INCLUDE_DIR").expect("libmimalloc-sys names its headers");
    let mut build = cc::Build::new();
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    if env::var_os("ROCKSDB_LIB_DIR").is_some() {
        build.define("PREBUILT_ROCKSDB", None);
    }
    // This is C++23, by the only name that Debian 12's clang knows.
    link_objects(build.cpp(true).std("c++2b").include(headers).file("src/gateway/allocator.cc"));
}

fn restrict_kafka_tls() {
    println!("cargo::rerun-if-changed=src/gateway/kafka_tls.c");
    // aws-lc-fips-sys has its version in the name of this variable.
    let is_headers =
        |name: &str| name.starts_with("DEP_AWS_LC_FIPS_") && name.ends_with("_INCLUDE");
    let found = env::vars().find(|(name, _)| is_headers(name));
    let (_, headers) = found.expect("aws-lc-fips-sys names its headers");
    link_objects(cc::Build::new().std("c2x").include(headers).file("src/gateway/kafka_tls.c"));
    // Keeping the wrapper makes the link fail if AWS-LC ever renames the function, which would bypass the wrapper.
    println!("cargo::rustc-link-arg-bins=-Wl,--wrap=SSL_CTX_new,--undefined=__wrap_SSL_CTX_new");
}

/// Links objects, not a library: a linker leaves out what it has found elsewhere.
fn link_objects(build: &cc::Build) {
    for object in build.compile_intermediates() {
        println!("cargo::rustc-link-arg-bins={}", object.display());
    }
}

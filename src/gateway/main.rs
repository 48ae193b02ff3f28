//! The binary's entry point.

use std::process::ExitCode;

/// Requests, frames and rows cause many small allocations across threads. Under load, the system allocator
/// used a seventh of the CPU time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    peat_gateway::cli::main()
}

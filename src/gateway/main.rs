//! The binary's entry point.

mod allocator;

use std::process::ExitCode;

/// Requests, frames and rows cause many small allocations across threads. Under load, the system allocator
/// used a seventh of the CPU time.
#[global_allocator]
static ALLOCATOR: allocator::Allocator = allocator::Allocator;

fn main() -> ExitCode {
    allocator::start_purging();
    peat_gateway::cli::main()
}

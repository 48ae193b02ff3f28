//! The command line of the suite.

use std::process::ExitCode;

fn main() -> ExitCode {
    match peat_gateway_jepsen::cli::run() {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            eprintln!("pg-jepsen: {error:#}");
            // The suite itself failed, so the result for the product is inconclusive.
            ExitCode::from(2)
        }
    }
}

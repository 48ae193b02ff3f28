//! Handles SIGTERM and SIGINT: the first signal drains the node, and the second exits immediately.

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::exit::Exit;

/// Returns a token that the first signal cancels. A second signal exits the process.
///
/// # Errors
/// Signal handlers can't be installed.
pub fn shutdown_on_signals() -> std::io::Result<CancellationToken> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let shutdown = CancellationToken::new();
    let cancelled = shutdown.clone();
    tokio::spawn(async move {
        let name = either(&mut terminate, &mut interrupt).await;
        info!(signal = name, "draining; send a second signal to exit immediately");
        cancelled.cancel();
        let name = either(&mut terminate, &mut interrupt).await;
        warn!(signal = name, "exiting immediately");
        #[expect(
            clippy::exit,
            reason = "the operator sent a second signal; nothing may delay the exit"
        )]
        std::process::exit(Exit::Interrupted as i32);
    });
    Ok(shutdown)
}

async fn either(terminate: &mut Signal, interrupt: &mut Signal) -> &'static str {
    tokio::select! {
        _ = terminate.recv() => "SIGTERM",
        _ = interrupt.recv() => "SIGINT",
    }
}

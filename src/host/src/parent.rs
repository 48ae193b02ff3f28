//! Prevents the nodes that `dev` and `bench` start from outliving those programs.

use std::ffi::OsStr;
use std::io;

use rustix::process::{self, Signal};

/// The variable that holds the ID of the parent process that this process must not outlive.
pub const DIE_WITH_PARENT: &str = "PEAT_DIE_WITH_PARENT";

/// How often the parent is checked on systems whose kernel can't signal its exit.
#[cfg(not(target_os = "linux"))]
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(200);

/// Arranges for this process to be killed when its parent exits, if [`DIE_WITH_PARENT`] is set. Must be called
/// before any thread starts.
///
/// # Errors
/// The system call fails, or the parent has already exited. The process should then exit.
pub fn die_with_parent() -> io::Result<()> {
    let Some(parent) = std::env::var_os(DIE_WITH_PARENT) else {
        return Ok(());
    };
    #[cfg(target_os = "linux")]
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have exited before the call above.
    if !is_child_of(&parent) {
        return Err(io::Error::other("the parent process has exited"));
    }
    #[cfg(not(target_os = "linux"))]
    std::thread::Builder::new().name("parent".into()).spawn(move || {
        while is_child_of(&parent) {
            std::thread::sleep(POLL_INTERVAL);
        }
        process::kill_process(process::getpid(), Signal::KILL)
    })?;
    Ok(())
}

fn is_child_of(parent: &OsStr) -> bool {
    process::getppid().is_some_and(|pid| *parent == *pid.as_raw_nonzero().to_string())
}

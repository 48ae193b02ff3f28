//! Keeps the nodes that `dev` and `bench` start from outliving these programs.

use std::ffi::OsString;
use std::io;

use rustix::process::Signal;

/// The variable with the process id of the parent that a process must not outlive.
pub const DIE_WITH_PARENT: &str = "PEAT_DIE_WITH_PARENT";

/// Has the kernel kill this process when its parent ends, if [`DIE_WITH_PARENT`] is set. Must be called before any
/// thread starts.
///
/// # Errors
/// The kernel refuses, or the parent is gone already: the process should end.
pub fn die_with_parent() -> io::Result<()> {
    let Some(parent) = std::env::var_os(DIE_WITH_PARENT) else {
        return Ok(());
    };
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have ended before the line above.
    let now = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().to_string());
    if now.map(OsString::from).as_ref() != Some(&parent) {
        return Err(io::Error::other("the process that started this one has ended"));
    }
    Ok(())
}

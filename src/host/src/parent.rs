//! Prevents the nodes that `dev` and `bench` start from outliving those programs.

use std::ffi::OsString;
use std::io;

use rustix::process::Signal;

/// The variable that holds the ID of the parent process that this process must not outlive.
pub const DIE_WITH_PARENT: &str = "PEAT_DIE_WITH_PARENT";

/// Makes the kernel kill this process when its parent exits, if [`DIE_WITH_PARENT`] is set. Must be called
/// before any thread starts.
///
/// # Errors
/// The system call fails, or the parent has already exited. The process should then exit.
pub fn die_with_parent() -> io::Result<()> {
    let Some(parent) = std::env::var_os(DIE_WITH_PARENT) else {
        return Ok(());
    };
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    // The parent may have exited before the call above.
    let now = rustix::process::getppid().map(|pid| pid.as_raw_nonzero().to_string());
    if now.map(OsString::from).as_ref() != Some(&parent) {
        return Err(io::Error::other("the parent process has exited"));
    }
    Ok(())
}

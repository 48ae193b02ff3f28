//! Scheduling priority.

/// How far a background thread's nice value is above the process's. Linux then gives it a third of the CPU time of each
/// competing thread. At the lowest priority it would get a seventieth, and starve on a busy machine.
#[cfg(target_os = "linux")]
const BACKGROUND_NICE_INCREMENT: i32 = 5;

/// Permanently lowers the calling thread's priority, so that it gives way to other threads but keeps a share of the
/// CPU. Only Linux has a priority per thread.
pub fn lower_this_thread() {
    #[cfg(target_os = "linux")]
    {
        use rustix::process::{getpid, getpriority_process, setpriority_process};
        let lowered = getpriority_process(Some(getpid()))
            .and_then(|nice| setpriority_process(None, nice + BACKGROUND_NICE_INCREMENT));
        if let Err(error) = lowered {
            tracing::debug!(%error, "failed to lower a thread's priority");
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;

    /// Linux divides a thread's weight by 1.25 for each step of its nice value.
    #[test]
    fn lowered_thread_keeps_a_quarter_of_the_weight_of_the_others() {
        let own = getpriority_process(None).unwrap();
        let lower = || {
            lower_this_thread();
            getpriority_process(None).unwrap()
        };
        let lowered = std::thread::spawn(lower).join().unwrap();
        assert!(lowered > own || own == 19);
        assert!(1.25_f64.powi(own - lowered) > 0.25, "{own}, {lowered}");
        assert_eq!(getpriority_process(None).unwrap(), own);
    }
}

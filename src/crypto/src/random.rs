//! The operating system's random number generator.

// Released signatures name this type, so it stays even if the bytes come from elsewhere.
pub use getrandom::Error;

/// Fills the buffer with unpredictable bytes.
///
/// # Errors
/// The generator failed. The buffer must not be used.
pub fn fill(buffer: &mut [u8]) -> Result<(), Error> {
    getrandom::fill(buffer)
}

/// Returns an unpredictable number.
///
/// # Errors
/// The generator failed.
pub fn u64() -> Result<u64, Error> {
    getrandom::u64()
}

//! The operating system's random number generator, or the FIPS module's.

pub use getrandom::Error;

/// Fills the buffer with unpredictable bytes.
///
/// # Errors
/// The generator failed. The buffer must not be used.
pub fn fill(buffer: &mut [u8]) -> Result<(), Error> {
    crate::library::fill_random(buffer)
}

/// Returns an unpredictable number.
///
/// # Errors
/// The generator failed.
pub fn u64() -> Result<u64, Error> {
    let mut bytes = [0; 8];
    fill(&mut bytes)?;
    Ok(u64::from_ne_bytes(bytes))
}

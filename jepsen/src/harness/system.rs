//! The two ioctls that have neither a safe wrapper nor a command-line tool.

#![expect(unsafe_code, reason = "ioctl takes a pointer; what it points to is checked here")]

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::ioctl::{Setter, ioctl, opcode};

/// Size of an interface name, including the terminating NUL.
const NAME_BYTES: usize = 16;
/// A device that carries whole frames (`IFF_TAP`), without a header of its own (`IFF_NO_PI`).
const TAP_FLAGS: i16 = 0x0002 | 0x1000;
/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: nothing more reaches the disk, not even the journal.
const NO_LOG_FLUSH: u32 = 2;

/// `struct ifreq`, as far as TUNSETIFF reads it.
#[repr(C)]
struct InterfaceRequest {
    name: [u8; NAME_BYTES],
    flags: i16,
    rest: [u8; 22],
}

/// Creates a TAP device in the calling thread's network namespace. It exists until the file is closed.
///
/// # Errors
/// There is no `/dev/net/tun`, it can't be opened, or the name is taken.
pub fn tap(name: &str) -> io::Result<File> {
    let file = File::options().read(true).write(true).open("/dev/net/tun")?;
    let mut request = InterfaceRequest { name: [0; NAME_BYTES], flags: TAP_FLAGS, rest: [0; 22] };
    for (to, from) in request.name.iter_mut().take(NAME_BYTES - 1).zip(name.bytes()) {
        *to = from;
    }
    const SET_INTERFACE: rustix::ioctl::Opcode = opcode::write::<i32>(b'T', 202);
    // SAFETY: TUNSETIFF reads and writes one `struct ifreq` of 40 bytes, and the request has that
    // layout.
    unsafe { ioctl(&file, Setter::<SET_INTERFACE, InterfaceRequest>::new(request)) }?;
    rustix::io::ioctl_fionbio(&file, true)?;
    Ok(file)
}

/// Shuts down a file system without any further writes, which simulates a power cut.
///
/// # Errors
/// The mount doesn't exist, or its file system can't be shut down (ext4 and xfs can).
pub fn shut_down(mount: &Path) -> io::Result<()> {
    const SHUT_DOWN: rustix::ioctl::Opcode = opcode::read::<u32>(b'X', 125);
    let root = File::open(mount)?;
    // SAFETY: EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN read one u32, and a u32 is passed.
    unsafe { ioctl(&root, Setter::<SHUT_DOWN, u32>::new(NO_LOG_FLUSH)) }?;
    Ok(())
}

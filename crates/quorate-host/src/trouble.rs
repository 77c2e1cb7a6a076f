//! The distinction between temporary errors and those that an operator must fix.

use std::io::{Error, ErrorKind};

/// `EX_TEMPFAIL` of sysexits.h: the same start may succeed later, and a supervisor should try again.
pub const TRY_AGAIN: u8 = 75;

/// Returns whether an error of the operating system may be gone at the next attempt, without a
/// change to the configuration: an address that is not up yet or still taken, a full disk, a
/// network that is down.
#[must_use]
pub fn passes(error: &Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::AddrInUse
            | ErrorKind::AddrNotAvailable
            | ErrorKind::HostUnreachable
            | ErrorKind::Interrupted
            | ErrorKind::NetworkDown
            | ErrorKind::NetworkUnreachable
            | ErrorKind::OutOfMemory
            | ErrorKind::QuotaExceeded
            | ErrorKind::ResourceBusy
            | ErrorKind::StaleNetworkFileHandle
            | ErrorKind::StorageFull
            | ErrorKind::TimedOut
            | ErrorKind::WouldBlock
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::io::Errno;

    #[test]
    fn full_disks_pass_and_missing_rights_do_not() {
        for errno in [Errno::ADDRINUSE, Errno::ADDRNOTAVAIL, Errno::NOSPC, Errno::DQUOT] {
            assert!(passes(&errno.into()), "{errno}");
        }
        for errno in [Errno::ACCESS, Errno::PERM, Errno::NOENT, Errno::AFNOSUPPORT, Errno::INVAL] {
            assert!(!passes(&errno.into()), "{errno}");
        }
    }
}

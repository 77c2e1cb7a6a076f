//! One token for each process.
//!
//! A child of `fork` inherits locks, but not the threads that would release them. So it never waits
//! for its parent's lock: it copies the token into a new one. Handlers of `pthread_atfork` could
//! instead hold the lock during the `fork`, but might deadlock with the handlers of our callers.

use std::{
    ptr,
    sync::{
        PoisonError, RwLock, RwLockWriteGuard,
        atomic::{AtomicPtr, Ordering},
    },
};

use crate::token::Token;

struct Process {
    id: u32,
    /// Only children read, so that several of their threads can copy the token at once.
    token: RwLock<Token>,
}

/// Null, or a leaked box that is never freed.
static CURRENT: AtomicPtr<Process> = AtomicPtr::new(ptr::null_mut());

pub(crate) fn lock_token() -> RwLockWriteGuard<'static, Token> {
    let id = std::process::id();
    loop {
        let current = CURRENT.load(Ordering::Acquire);
        // SAFETY: `CURRENT` is null or points to a leaked value, to which all references are shared.
        let token = match unsafe { current.as_ref() } {
            Some(process) if process.id == id => {
                return process.token.write().unwrap_or_else(PoisonError::into_inner);
            }
            Some(parent) => inherit(&parent.token),
            None => Token::default(),
        };
        let own = Box::into_raw(Box::new(Process { id, token: RwLock::new(token) }));
        if CURRENT.compare_exchange(current, own, Ordering::AcqRel, Ordering::Acquire).is_err() {
            // SAFETY: another thread has published its box first, so nothing else points to this one.
            drop(unsafe { Box::from_raw(own) });
        }
    }
}

fn inherit(parent: &RwLock<Token>) -> Token {
    // A locked token may be half changed. The child must then initialize, as the standard says.
    parent.try_read().map(|token| token.for_child()).unwrap_or_default()
}

/// Returns whether the program has more rights than the user who started it.
pub(crate) fn is_privileged() -> bool {
    // SAFETY: `getauxval` has no preconditions.
    #[cfg(target_os = "linux")]
    return unsafe { libc::getauxval(libc::AT_SECURE) != 0 };
    // SAFETY: `issetugid` has no preconditions.
    #[cfg(not(target_os = "linux"))]
    return unsafe { libc::issetugid() != 0 };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn child_never_waits_for_an_inherited_lock() {
        let parent = RwLock::new(Token::default());
        let mut held = parent.write().unwrap();
        held.open_session(cryptoki_sys::CKF_SERIAL_SESSION).unwrap();
        assert_eq!(inherit(&parent).sessions.len(), 0);
        drop(held);
        assert_eq!(inherit(&parent).sessions.len(), 1);
    }
}

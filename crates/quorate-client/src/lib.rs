#![doc = include_str!("../README.md")]
//!
//! # Tasks
//!
//! | task | start at | defined in |
//! | --- | --- | --- |
//! | encrypt, decrypt, sign, derive and wrap | [`Client`] | `quorate_sdk` |
//! | inspect a cluster | [`Operator`], [`operator`] | `quorate_operator::read` |
//! | draft a change | [`admin::Admin`] | `quorate_operator::draft` |
//! | review, sign and submit it | [`ordering::Ordering`], [`board::Inbox`] | `quorate_operator::submit` |
//! | back up and recover keys | [`backup`], [`recovery`] | `quorate_operator` |

pub mod admin;
pub mod board;
pub mod custody;
pub mod operator;
pub mod ordering;

pub use quorate_operator::{
    Operator, backup,
    export::{self, CombineFailure, Combined, combine},
    import::{self, ImportFileError, KeyFile, KeyFileFault, KeyForm, KeySource, OwnedKey, Reading},
    read::{KeyFilter, LogTail},
    recovery, ssh_agent,
    submit::{CarriedOut, Consequence, Moved, Onset},
    witnesses::{self, log},
};

#[doc(hidden)]
pub use quorate_operator::{backup::volumes, read::observe, renewal, submit::planning};
pub use quorate_sdk::*;

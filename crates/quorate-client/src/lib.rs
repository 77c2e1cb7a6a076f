#![doc = include_str!("../README.md")]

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

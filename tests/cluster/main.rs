//! Whole clusters of real processes, and what holds for the whole repository. One file has one subject:
//! `cargo test --workspace keys::lifecycle:: -- --include-ignored` runs those of `keys/lifecycle.rs`.
//!
//! `failures/deadline.rs` is not listed here, since it is a program of its own.

/// The audit log, its witnesses, and the evidence that a cluster gives.
mod auditing {
    mod attestations;
    pub(crate) mod audit;
    pub(crate) mod console;
    mod custody;
    mod witnesses;
}

/// Backups, drills, lost disks and recoveries.
mod disasters {
    mod backup;
    mod drills;
    mod loss;
    pub(crate) mod recovery;
    mod restore_drill;
    mod rollback;
}

/// Processes, machines and networks that fail while a cluster runs.
mod failures {
    mod absence;
    mod cluster;
    mod faults;
    mod kills;
    mod missed;
    mod partitions;
    mod randomness;
}

/// How operators draft, sign, delay and veto orders.
mod governance {
    mod administration;
    mod authority;
    mod cooling;
    mod forks;
    mod freezes;
    mod hardware;
    mod history;
    mod inbox;
    pub(crate) mod operators;
    mod ordering;
    mod orders;
    mod planning;
}

/// Installing, deploying and upgrading the programs.
mod installation {
    mod compat;
    pub(crate) mod compose;
    mod demo;
    pub(crate) mod deployment;
    mod dev;
    mod install;
    mod platforms;
    mod running;
    mod upgrade;
}

/// The life of a key, and the moves and refreshes of its shares.
mod keys {
    mod apply;
    pub(crate) mod holders;
    mod hybrid_keys;
    mod image;
    mod lifecycle;
    mod lookups;
    mod overview;
    mod rotation;
    mod rsa_keys;
    mod schedules;
    mod storage;
    mod terms;
    mod traffic;
    mod transfer;
    mod unborn;
    mod versions;
}

/// Founding a cluster, and changing its roster and its identities.
mod membership {
    pub(crate) mod founding;
    mod identities;
    mod parties;
    pub(crate) mod renewal;
    mod roster;
    mod roster_administration;
    mod strangers;
}

/// Decrypting, signing, deriving and wrapping.
mod operations {
    mod bundles;
    mod derive;
    pub(crate) mod ecdsa;
    mod files;
    mod hybrid_use;
    mod nonces;
    mod records;
    mod required_key;
    mod rsa_commands;
    mod rsa_decryption;
    mod rsa_formats;
    pub(crate) mod rsa_signing;
    mod sign;
    mod signers;
    mod versions;
    mod wrap;
}

/// Load, large clusters, and the rounds of calls that an operation makes.
mod performance {
    mod load;
    mod rounds;
    pub(crate) mod scale;
}

/// Who may call what and use which key, and how often.
mod permissions {
    mod access;
    mod approvals;
    mod budgets;
    mod callers;
    mod mandates;
    mod owner;
}

/// The crates' dependencies, the documents and the version, held to the code.
#[path = "../repository"]
mod repository {
    mod arrows;
    mod assurance;
    mod reference;
    mod release;
}

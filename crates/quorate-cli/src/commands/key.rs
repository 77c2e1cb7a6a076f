//! The subcommands of `quorate key`.

pub(crate) mod access;
mod age;
mod approvals;
pub(crate) mod backups;
mod claims;
pub(crate) mod copies;
pub(crate) mod create;
mod dealer;
pub(crate) mod export;
mod follow_rotation;
pub(crate) mod import;
pub(crate) mod list;
mod mandated;
mod oaep;
mod remaining;
mod rights;
pub(crate) mod rotate;
pub(crate) mod schedule_rotation;
pub(crate) mod show;
pub(crate) mod state;
mod version;

use self::{
    access::{GrantArgs, KeyUngrant, ShowAccess},
    approvals::RequireApproval,
    create::Create,
    export::{KeyCombine, KeyExport, KeyExportKeygen},
    import::KeyImport,
    list::KeyList,
    rotate::KeyRotate,
    schedule_rotation::KeyScheduleRotation,
    show::KeyShow,
    state::{KeyAble, KeyDelete, KeyDescribe, KeyNamed, KeyRequire},
};
use super::running::{Running, boxed};
use crate::context::Context;
use clap::Subcommand;
use std::future::ready;

#[derive(Debug, Subcommand)]
pub(crate) enum Key {
    /// Create a key by distributed key generation (DKG); an RSA key is generated on this machine,
    /// and then split (order)
    Create(Create),
    /// Create a new version of a key, with fresh key material (order)
    ///
    /// Callers then encrypt and sign with the new version. Earlier ones still decrypt, verify and
    /// derive until they are disabled.
    ///
    /// Older versions are refreshed and reshared together with the key.
    Rotate(KeyRotate),
    /// Have the coordinators rotate a key at intervals (order)
    ///
    /// Each node checks by its own clock that a version is due. A manual rotation counts as one of
    /// the scheduled versions. The schedule waits if one of its nodes is removed or replaced; --again
    /// renews it. A new schedule for the same key replaces the old one.
    ScheduleRotation(Box<KeyScheduleRotation>),
    /// Let a client or a group use all versions of a key (order)
    ///
    /// A grant has no expiry unless you set one. If the client or group already has a grant, only
    /// the settings that you name change, and an expired grant becomes valid again.
    Grant(GrantArgs),
    /// Revoke the grant of a client or a group (order)
    Ungrant(KeyUngrant),
    /// Show who may use a key, and until when
    Access(ShowAccess),
    /// Block every operation with a key, or of one version (order)
    Disable(KeyAble),
    /// Undo `key disable` (order)
    Enable(KeyAble),
    /// Set a key's description, tags and aliases (order)
    Describe(KeyDescribe),
    /// Set the conditions under which nodes answer for a key (order)
    ///
    /// Only the conditions that you name change. They apply to all versions of the key.
    Require(KeyRequire),
    /// Require named parties to approve each operation with a key (order)
    ///
    /// The rule takes effect immediately, under every grant. It replaces an earlier rule for the
    /// same client, the same group, or everybody. Both rules apply until the key's cooling-off
    /// (time lock) is over.
    RequireApproval(RequireApproval),
    /// Block a key or older versions now, and destroy the shares after a waiting period (order)
    ///
    /// Without --version this destroys all versions, permanently. Nobody can decrypt their ciphertexts afterwards.
    ScheduleDeletion(KeyDelete),
    /// Undo `key schedule-deletion` during the waiting period (order)
    CancelDeletion(KeyNamed),
    /// Import an existing key (BYOK), splitting it on this machine (order)
    Import(Box<KeyImport>),
    /// List the cluster's keys
    List(KeyList),
    /// Show a key's verified details, or its public key
    Show(KeyShow),
    /// Export a key as shares that are encrypted to a recipient, for emergencies (order)
    Export(KeyExport),
    /// Create a recipient's key pair for an export
    ExportKeygen(KeyExportKeygen),
    /// Reconstruct an exported key, as its recipient
    Combine(KeyCombine),
}

impl Key {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        Box::pin(async move {
            match Box::pin(mandated::run(cx, self)).await? {
                Some(report) => Ok(Some(report)),
                None => self.start_ordinary(cx).await,
            }
        })
    }

    fn start_ordinary<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Create(args) => boxed(create::create(cx, args)),
            Self::Rotate(args) => boxed(rotate::run(cx, args)),
            Self::ScheduleRotation(args) => boxed(schedule_rotation::run(cx, args)),
            Self::Grant(args) => boxed(access::grant(cx, args)),
            Self::Ungrant(args) => boxed(access::ungrant(cx, args)),
            Self::Access(args) => boxed(access::show(cx, args)),
            Self::Disable(args) => boxed(state::disable(cx, args)),
            Self::Enable(args) => boxed(state::enable(cx, args)),
            Self::Describe(args) => boxed(state::describe(cx, args)),
            Self::Require(args) => boxed(state::require(cx, args)),
            Self::RequireApproval(args) => boxed(approvals::run(cx, args)),
            Self::ScheduleDeletion(args) => boxed(state::schedule_deletion(cx, args)),
            Self::CancelDeletion(args) => boxed(state::cancel_deletion(cx, args)),
            Self::Import(args) => boxed(import::run(cx, args)),
            Self::List(args) => boxed(list::run(cx, args)),
            Self::Show(args) => boxed(show::run(cx, args)),
            Self::Export(args) => boxed(export::export(cx, args)),
            Self::ExportKeygen(args) => boxed(ready(export::keygen(args))),
            Self::Combine(args) => boxed(export::run_combine(cx, args)),
        }
    }
}

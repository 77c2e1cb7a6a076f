//! The settings of a cluster that its file can state. Each is on or off.

use super::{Decision, Grantee, Name, Party, Scope};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Client(Party),
    Backups,
    HybridRule,
    OwnerRule,
    RefreshRule,
    Reader,
    Key(Name),
    Approval(Name, Scope),
    Member(Party),
    Granted(Name, Grantee),
    Disabled(Name),
    Schedule(Name),
    Mandate,
    CoolingOff(Option<Name>),
}

impl Setting {
    /// Returns all settings, each after those that it needs. No file states the holder's key.
    pub(crate) fn all() -> Vec<Self> {
        use Setting::*;
        let mut all =
            vec![Backups, HybridRule, OwnerRule, RefreshRule, Reader, Mandate, CoolingOff(None)];
        all.extend(Party::ALL.into_iter().flat_map(|party| [Client(party), Member(party)]));
        for name in [Name::A, Name::B, Name::C] {
            all.extend([Key(name), Disabled(name), Schedule(name), CoolingOff(Some(name))]);
            all.extend([Scope::Everybody, Scope::Group].map(|scope| Approval(name, scope)));
            all.extend(Grantee::ALL.map(|to| Granted(name, to)));
        }
        all.sort();
        all
    }

    pub(crate) fn key(self) -> Option<Name> {
        use Setting::*;
        match self {
            Key(name) | Approval(name, _) | Granted(name, _) | Disabled(name) | Schedule(name) => {
                Some(name)
            }
            CoolingOff(name) => name,
            _ => None,
        }
    }

    pub(crate) fn party(self) -> Option<Party> {
        match self {
            Self::Client(party) | Self::Member(party) => Some(party),
            Self::Granted(_, to) => to.party(),
            Self::Reader => Some(Party::Eve),
            _ => None,
        }
    }
}

impl Decision {
    /// Returns the setting that it turns on or off, if a file can state the decision.
    pub(crate) fn setting(self) -> Option<(Setting, bool)> {
        use {Decision::*, Setting::*};
        Some(match self {
            _ if self.key() == Some(Name::Shop) => return None,
            Create(name, scheme, _) if !scheme.is_rsa() => (Key(name), true),
            AddClient(party) => (Client(party), true),
            Revoke(party) => (Client(party), false),
            Grant(name, to) | AddCaller(name, to) => (Granted(name, to), true),
            Ungrant(name, to) => (Granted(name, to), false),
            Join(party) => (Member(party), true),
            Leave(party) => (Member(party), false),
            CoolOff(name) => (CoolingOff(name), true),
            EndCoolingOff(name) => (CoolingOff(name), false),
            RequireApproval(name, scope) => (Approval(name, scope), true),
            EndApproval(name, scope) => (Approval(name, scope), false),
            Disable(name) => (Disabled(name), true),
            Enable(name) => (Disabled(name), false),
            StartRotation(name) => (Schedule(name), true),
            EndRotation(name) => (Schedule(name), false),
            GiveMandate(_) | EndMandate => (Mandate, self != EndMandate),
            RequireHybrid | EndHybrid => (HybridRule, self == RequireHybrid),
            NameOwner | EndOwner => (OwnerRule, self == NameOwner),
            StartRefreshRule | EndRefreshRule => (RefreshRule, self == StartRefreshRule),
            NameReader | EndReader => (Reader, self == NameReader),
            StartBackups | StopBackups => (Backups, self == StartBackups),
            _ => return None,
        })
    }
}

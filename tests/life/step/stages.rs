//! The stages of the procedures that take days, and what happens on the machines beside them.

use super::{Name, Node, Nodes};

/// A stage of a renewal, or of the guided replacement of a dead node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The administrator makes the node's next identity.
    Prepare(Node),
    Propose,
    /// An operator invites a machine in place of an offline node, and proposes its roster.
    Invite(Node),
    /// The second signature. Without a cooling-off, the command goes on as `Continue` does.
    Approve,
    /// The proposer takes the roster back.
    Reject,
    /// `order resume` submits the roster, and moves no key.
    Resume,
    /// The signers run `cluster renew`, which submits a due roster and moves the keys.
    Continue,
}

/// A stage of a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The nodes stop, their administrators write offers, and an operator plans.
    Plan(Source),
    Sign,
    /// Disks or custodians deal, and the new nodes start.
    Deal,
    Run,
    FirstConfirm,
    LastConfirm,
}

/// Where a recovery finds shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Disks(Nodes),
    /// The last copy of the backup, whatever its roster.
    Backup,
    /// The running nodes' disks, and all disks from before a rescue that lost keys.
    LateDisks(Choice),
}

/// The key that operators keep if a lost one's name was used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Older,
    Newer,
}

/// The process that is killed during a stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Victim {
    Command,
    Coordinator,
    Node(Node),
}

/// What happens while a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    Kill(Victim),
    /// The process is suspended until others have timed out. It then gets all that was sent to it.
    Cut(Victim),
}

/// What only some lives have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Extra {
    /// All parties begin with the programs of the last release.
    EarlierRelease,
    SecondCoordinator,
    /// A Transit gateway of `Ann`, whose caller never rests.
    Traffic,
    /// The life ends with trials of what the model does not count.
    Trials,
    /// The operators' grants for `Eve` and the group expire within forty days.
    ShortGrants,
    /// The group loses the member with which it was founded, so that it can be empty.
    BareGroup,
}

impl Extra {
    pub(crate) const ALL: [Self; 6] = [
        Self::EarlierRelease,
        Self::SecondCoordinator,
        Self::Traffic,
        Self::Trials,
        Self::ShortGrants,
        Self::BareGroup,
    ];
}

/// A machine whose programs are upgraded together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Host {
    Node(Node),
    Coordinator,
    SecondCoordinator,
    /// That of the operator in this seat.
    Operator(usize),
    /// That of the gateway and of the clients' commands.
    Clients,
}

/// What a node's administrator does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Duty {
    /// Is appointed, and signs a canary for thirty days.
    SignCanary,
    WithdrawCanary,
    Freeze(Name),
    Thaw(Name),
}

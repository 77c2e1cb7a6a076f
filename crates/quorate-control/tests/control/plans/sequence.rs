//! The sequence of a plan's decisions, and which of them need which others.

use super::files::{cluster, planned};
use crate::world::{self, key_name};
use quorate_control::{
    decision::{Decision, Step},
    desired::Remark,
    plan::{Need, Phase, needs},
    snapshot::Snapshot,
};
use quorate_types::{Action, Disabled, Grant, KeyVersion, Millis, SetKeyState};

const WAIT: &str = "[rules]\ncooling_off = '2d'\n";

/// Returns the key `k0` with these lines.
fn key(lines: &str) -> String {
    format!("[keys.k0]\n{lines}\n")
}

/// Returns the phase and the stage of each decision.
fn course(before: &Snapshot, tables: &str) -> Vec<(Phase, u8)> {
    planned(before, tables).items.iter().map(|item| (item.phase, item.stage)).collect()
}

/// Asserts the phases of a plan that awaits no effect.
#[track_caller]
fn assert_phases(from: &str, to: &str, phases: &[Phase]) {
    let expected = Vec::from_iter(phases.iter().map(|phase| (*phase, 0)));
    assert_eq!(course(&cluster(&[from]), to), expected);
}

#[test]
fn group_changes_in_one_order_unless_its_key_changes_too() {
    use Phase::{First, Restrict, WidenGroup, WidenKey};
    let tables = |first: &str, second: &str, lines: &str| {
        let groups =
            format!("[groups.g0]\nmembers = ['{first}']\n[groups.g1]\nmembers = ['{second}']\n");
        groups + &key("groups = ['g0', 'g1']") + lines
    };
    let from = tables("c0", "c1", "");
    assert_phases(&from, &tables("c2", "c1", ""), &[First]);
    assert_phases(&from, &tables("c2", "c3", ""), &[First, First, WidenGroup, WidenGroup]);
    assert_phases(&from, &tables("c2", "c1", "clients = ['c3']"), &[First, WidenGroup, WidenKey]);
    assert_phases(&from, &tables("c2", "c1", "disabled = true"), &[First, First, WidenGroup]);
    let supervised = tables("c2", "c1", "approvals = [{ approvers = ['c3'] }]");
    assert_phases(&from, &supervised, &[First, Restrict, WidenGroup]);
}

#[test]
fn new_rule_about_approvals_holds_before_the_old_one_ends() {
    use Phase::{Create, GrantNew, ProtectNew, Relax, Restrict, Tighten};
    let rule = |needed: u8, approvers: &str| {
        key(&format!("approvals = [{{ needed = {needed}, approvers = [{approvers}] }}]"))
    };
    assert_phases(&rule(1, "'c2', 'c3'"), &rule(2, "'c2', 'c3'"), &[Tighten]);
    assert_phases(&rule(1, "'c2', 'c3'"), &rule(1, "'c2'"), &[Tighten]);
    assert_phases(&rule(2, "'c2', 'c3'"), &rule(1, "'c2', 'c3'"), &[Relax]);
    assert_phases(&rule(1, "'c2'"), &rule(1, "'c3'"), &[Restrict, Relax]);
    for protected in [rule(1, "'c2'"), key("disabled = true")] {
        assert_phases("", &(protected + "clients = ['c0']"), &[Create, ProtectNew, GrantNew]);
    }
}

#[test]
fn only_a_client_that_leaves_its_group_gets_a_guard() {
    use Phase::{Bridge, First, Narrow, Relax, Restrict};
    let tables = |members: &str, clients: &str| {
        key("groups = ['g0']\napprovals = [{ group = 'g0', approvers = ['c3'] }]")
            + &format!("clients = [{clients}]\n[groups.g0]\nmembers = [{members}]")
    };
    assert_phases(&tables("'c0'", "'c0'"), &tables("'c0'", "'c0', 'c2'"), &[First]);
    let leaves = course(&cluster(&[&tables("'c0'", "")]), &tables("", "'c0'"));
    assert_eq!(leaves, [(Restrict, 0), (Bridge, 0), (Narrow, 1), (Relax, 2)]);
}

#[test]
fn old_grant_stays_while_its_substitute_may_wait() {
    let group = "[groups.g0]\nmembers = ['c0']\n";
    let (from, to) =
        (group.to_owned() + &key("clients = ['c0']"), group.to_owned() + &key("groups = ['g0']"));
    assert_phases(&from, &to, &[Phase::First]);
    let bridged = [(Phase::WidenKey, 0), (Phase::Finish, 1), (Phase::CoolingOff, 1)];
    assert_eq!(course(&cluster(&[&from, WAIT]), &to), bridged[..2]);
    for wait in [WAIT, "cooling_off = '2d'"] {
        assert_eq!(course(&cluster(&[&from]), &format!("{to}{wait}")), bridged, "{wait}");
    }
}

#[test]
fn client_that_no_one_grant_can_bridge_is_reported() {
    let tables = |group: &str| {
        key("[[keys.k0.grants]]\nclient = 'c0'\ncontext = ['a=1']")
            + &format!("[[keys.k0.grants]]\ngroup = '{group}'\ncontext = ['b=1']\n")
            + "[groups.g0]\nmembers = ['c0']\n[groups.g1]\nmembers = ['c0']"
    };
    let remarks = planned(&cluster(&[&tables("g0"), WAIT]), &tables("g1")).remarks;
    assert!(
        remarks.contains(&Remark::Interrupted { key: key_name(0), client: world::client(0).name })
    );
}

#[test]
fn new_schedule_extends_no_grant_that_ends() {
    let (client, expires_at) = (world::client(0), world::NOW.plus(5 * Millis::DAY));
    let granted = key(&format!("grants = [{{ client = 'c0', until = '{expires_at}' }}]"));
    let rotated = format!("{granted}rotate_every = '9d'");
    assert_phases(&granted, &rotated, &[Phase::Schedule]);

    // The grant is in the key's creation, and no order has set the grants of all versions.
    let mut before = cluster(&[]);
    let mut create = world::creation(key_name(0), world::committee(&[1, 2, 3, 4, 5], 3));
    create.grants.push(Grant { client: client.client, name: client.name, expires_at });
    before.enact(&before.draft(Action::CreateKey(create)));
    assert!(course(&before, &granted).is_empty());
    assert_eq!(course(&before, &rotated), [(Phase::First, 0), (Phase::Schedule, 0)]);
}

/// Returns the one decision that leads from one file to another.
fn change(from: &str, to: &str) -> Decision {
    let mut items = planned(&cluster(&[from]), to).items;
    assert_eq!(items.len(), 1, "{from}\n{to}");
    items.remove(0).decision
}

#[test]
fn decision_needs_only_those_that_make_it_possible_or_safe() {
    let (bare, direct, disabled) = (key(""), key("clients = ['c0']"), key("disabled = true"));
    let (approved, rotated) =
        (key("approvals = [{ approvers = ['c3'] }]"), key("rotate_every = '9d'"));
    let (empty, full) = ("[groups.g0]\n", "[groups.g0]\nmembers = ['c0']");
    let grouped = empty.to_owned() + &key("groups = ['g0']");
    let mandate = |lines: &str| format!("{empty}[mandates.'a/']\nquota = 9\n{lines}");
    let (held, hybrid) = (mandate("client = 'c0'"), "[rules]\nhybrid = true");
    let (client, names) = (world::client(9), cluster(&[]));
    let register = Action::AddClient { name: client.name, client: client.client };
    // The decisions that a row names, and the rows, are drafted independently of each other.
    let earlier = [
        ("revoke", names.draft(Action::RevokeClient { client: world::client(3).client })),
        ("shrink", change(full, empty)),
        ("grow", change(empty, full)),
        ("ungrant", change(&direct, &bare)),
        ("grant", change(&bare, &grouped)),
        ("disable", change(&bare, &disabled)),
        ("demand", change(&bare, &approved)),
        ("relax", change(&approved, &bare)),
        ("ungrant-k1", change("[keys.k1]\nclients = ['c0']", "[keys.k1]")),
        ("create", change("", &bare)),
        ("delegate", change("", &held)),
        ("end", change(&held, "[mandates.'a/']\nquota = 0")),
        ("hybrid", change("", hybrid)),
        ("classical", change(hybrid, "[rules]\nhybrid = false")),
        ("owner", change("", "[rules]\nown_nodes = ['node-1', 'node-2', 'node-3']")),
    ];
    let about_key = "ungrant grant disable demand relax";
    let limits = "revoke shrink ungrant grant disable demand relax";
    let mut enable_others = SetKeyState::initial(key_name(0));
    enable_others.disabled = Disabled::Versions(vec![KeyVersion::FIRST]);
    // Each row has a decision, those that must be in effect, and those that must be submitted.
    let rows = [
        (names.draft(register), "revoke", ""),
        (change(full, empty), "", "grant demand"),
        (change(empty, full), "", "ungrant disable demand relax ungrant-k1 delegate end"),
        (change(&direct, &bare), "create", ""),
        (change(&format!("{grouped}clients = ['c0']"), &grouped), "create", "grow"),
        (change(&bare, &direct), "create", about_key),
        (change(&bare, &grouped), "create", limits),
        (change(&bare, &disabled), "create", ""),
        (change(&disabled, &key("disabled = false")), "create", limits),
        (cluster(&[&disabled]).draft(Action::SetKeyState(enable_others)), "create", limits),
        (change(&bare, &approved), "create", ""),
        (
            change(&approved, &bare),
            "create",
            "revoke shrink grow ungrant grant disable demand relax",
        ),
        (change(&bare, &rotated), "create classical owner", about_key),
        (change(&rotated, &bare), "create", ""),
        (change("", "[keys.k1]"), "classical owner", ""),
        (change("", &held), "end", "create"),
        (change("", &held.replace("a/", "b/")), "", "create"),
        (change("", &mandate("group = 'g0'")), "end", "revoke shrink create"),
        (change("", &mandate("client = 'c0'\ngrant_within = 'g0'")), "end", "revoke shrink create"),
    ];
    for (row, (later, in_effect, submitted)) in rows.into_iter().enumerate() {
        let needed = |need: Need| {
            let found = earlier.iter().filter(|(_, first)| {
                needs(&[Step::from(first.clone()), Step::from(later.clone())])[1] == [(0, need)]
            });
            Vec::from_iter(found.map(|(name, _)| *name)).join(" ")
        };
        assert_eq!(needed(Need::Effect), in_effect, "row {row}");
        assert_eq!(needed(Need::Submission), submitted, "row {row}");
    }
}

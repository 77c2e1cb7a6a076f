// The views of history, clients and operators. The page searches these lists itself.

import { h } from "./dom.js";
import {
  card, count, empty, frozen, hash, heading, keyLink, link, note, number, search, status, table, time, utc, verified,
} from "./parts.js";

// More rows would slow each redraw. The search reaches the others.
const SHOWN = 200;

function matching(items, parameters, text) {
  const words = (parameters.get("q") ?? "").toLowerCase().split(/\s+/);
  return items?.filter((item) => words.every((word) => text(item).toLowerCase().includes(word)));
}

const tally = (found, all, noun) => (found.length < all.length ? `${number(found.length)} of ` : "") + count(all.length, noun);

/** The text of an order as the commands print it, folded below its title. */
export const described = (title, lines) => h("details", h("summary", title), printed(lines.slice(lines[0] === title ? 1 : 0)));

function printed(lines) {
  // The commands set a label of 14 columns before each value.
  const line = (text) => {
    const [, label, value] = /^ {2}(?=.{13} \S)(.{14})(.*)$/su.exec(text) ?? [];
    return label === undefined ? h("dd.whole", text.trim()) : [h("dt", label.trim()), h("dd", value)];
  };
  return h("dl.printed", lines.map(line));
}

const TONES = { applied: "good", proposed: "warn", waits: "warn", vetoed: "bad" };

export function history(_state, feed, parameters) {
  const { orders, gaps = [], limit } = feed.data ?? {};
  const found = matching(orders, parameters, (order) => order.lines.join(" "));
  const row = (order) => ({
    id: `order-${order.hash}`,
    cells: [
      [described(order.lines[0], order.lines), order.changes.map((change) => note(change))],
      order.fell ? status("warn", "Lost a fork") : status(TONES[order.stage] ?? "plain", order.stage),
      [time(order.at), note(h("time", utc(order.at)))],
      [order.signed_by.map((name, at, all) => h("span.name", name, at + 1 < all.length && ",")), note(hash(order.hash))],
    ],
  });
  return [
    heading("History", "Orders, freezes, rules, vetoes, backups and rosters, the newest first."),
    search(parameters, "Search orders", "Key, client, operator, action or hash"),
    card(
      { id: "history", title: orders ? tally(found, orders, "order") : "Orders", trust: verified(), feeds: [feed] },
      gaps.map((reason) => h("p.notice.warn", `Incomplete: ${reason}.`)),
      found && (found.length > 0 ? table(["Order", "Stage", "Issued", "Signed by"], found.map(row)) : empty("No order matches.")),
      orders?.length >= limit && empty(["These are the newest. ", h("code", "quorate order list"), " has all."]),
    ),
  ];
}

export function clients(state, feed, parameters) {
  const { clients, groups, unproven = [] } = feed.data ?? {};
  const text = ({ name, key, groups, grants, revoked }) =>
    [name, key, revoked ? "revoked" : "active", ...groups, ...grants.map((grant) => grant.key)].join(" ");
  const found = matching(clients, parameters, text);
  const rows = found?.slice(0, SHOWN).map((client) => clientRow(state, client));
  return [
    heading("Clients", "These are the clients that orders name. A client that an issuer admits appears only in its requests."),
    search(parameters, "Search clients", "Name, public key, group or state"),
    card(
      { id: "clients", title: clients ? tally(found, clients, "client") : "Clients", trust: verified(), feeds: [feed] },
      unproven.map((doubt) => h("p.notice.warn", `Unproven: ${doubt}.`)),
      rows && (rows.length > 0 ? table(["Client", "Keys", "Groups", "State"], rows) : empty("No client matches.")),
      found?.length > SHOWN && empty(`The first ${SHOWN} are shown. Search for the others.`),
    ),
    groups?.length > 0 && card(
      { id: "groups", title: "Groups", trust: verified(), feeds: [feed] },
      table(["Group", "Members", "Issuers"], groups.slice(0, SHOWN).map(groupRow)),
    ),
  ];
}

function clientRow(state, { name, key, revoked, keys, grants, groups }) {
  const grant = ({ key, until }) =>
    h("span.pair", keyLink(key), until && [until > Date.now() ? " ends " : " ended ", time(until)]);
  return {
    id: `client-${key}`,
    cells: [
      [h("strong", name ?? "Unnamed"), note(hash(key))],
      [revoked && keys > 0 && "formerly ", grants.map(grant), keys > grants.length && note(`and ${number(keys - grants.length)} more`)],
      groups.join(", ") || null,
      [
        revoked ? status("plain", "revoked") : frozen(state, { client: key }) ?? status("good", "active"),
        note(link("uses", { q: key.slice(0, 16) }, "Requests"), !revoked && [" · ", link("freeze", { target: "client", name: key }, "Freeze")]),
      ],
    ],
  };
}

function groupRow({ group, members, issuers }) {
  const names = (parties) => parties.map(({ name }) => name).join(", ") || null;
  return { cells: [h("strong", group), names(members), names(issuers)] };
}

export function operators({ roster, identity }, feed) {
  const { operators, orders, rosters } = feed.data ?? {};
  const row = ({ name, key }) => {
    const signed = orders.filter((order) => order.signed_by.includes(name));
    return {
      cells: [
        [h("strong", name), key === identity && " (you)", note(hash(key))],
        link("history", { q: name }, `${number(signed.length)} of the newest ${count(orders.length, "order")}`),
        signed.length > 0 && [signed[0].lines[0], note(time(signed[0].at))],
      ],
    };
  };
  const change = ({ version, at, signed_by: signers, changes }) => ({
    cells: [h("strong", `Version ${version}`), changes.join("; "), time(at), signers.join(", ")],
  });
  return [
    heading("Operators", `Changes need ${roster.quorum} of ${count(roster.operators, "operator")}.`),
    card(
      { id: "operators", title: "Who signs", trust: verified(), feeds: [feed] },
      operators && table(["Operator", "Signed", "Last order"], operators.map(row)),
    ),
    card(
      { id: "rosters", title: "Changes of the roster", trust: verified(), feeds: [feed] },
      rosters?.length === 0 && empty("The first roster is still in effect."),
      rosters?.length > 0 && table(["Roster", "Changes", "Written", "Signed by"], rosters.toReversed().map(change)),
    ),
  ];
}

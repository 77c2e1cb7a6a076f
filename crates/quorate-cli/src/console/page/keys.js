// The list of keys, which the program searches and pages, and the view of one key.

import { h } from "./dom.js";
import { ownRequestsOnly, unreadLogs, usesTable } from "./evidence.js";
import {
  card, count, custodians, empty, freezesOn, frozen, heading, isCurrent, keyLink, lag, link, note, number, pairs,
  place, reported, search, status, table, time, utc, verified,
} from "./parts.js";

export function keys(state, feed, parameters) {
  const query = parameters.get("q") ?? "";
  const list = feed.data;
  const title = list && (query ? `${number(list.found)} of ` : "") + count(list.total, "key");
  const content = () => {
    if (list.found === 0) return empty(query ? "No key matches." : "This identity sees no key.");
    const columns = ["Key", "Purpose", "Version", "Nodes", "Tags", "State"];
    return [table(columns, list.rows.map((key) => keyRow(state, key))), list.pages > 1 && pager(list, query)];
  };
  return [
    heading("Keys", "Open a key to see its holders, grants and requests, verified."),
    search(parameters, "Search keys", "Name, alias, tag, purpose or state"),
    card({ id: "list", title: title ?? "Keys", trust: reported(), feeds: [feed] }, list && content()),
  ];
}

function keyRow(state, key) {
  const marks = ["imported", "exported"].filter((mark) => key[mark]).join(", ");
  return {
    cells: [
      [keyLink(key.name), key.aliases.length > 0 && note("also ", key.aliases.join(", "))],
      key.purpose,
      [key.version, key.hybrid && note("hybrid")],
      `${key.threshold} of ${key.nodes}`,
      pairs(key.tags),
      [(key.state === "active" && key.spare >= 0 && frozen(state, { key: key.name })) || keyState(key), marks && note(marks)],
    ],
  };
}

function keyState({ state, spare, closed, read_only: isReadOnly }) {
  if (state !== "active") return status(state === "destroyed" ? "plain" : "warn", state.replace("-", " "));
  if (spare < 0) return status("bad", "out of reach");
  if (isReadOnly) return status("bad", "too few nodes to wrap");
  if (spare === 0) return status("warn", "no node to spare");
  return closed ? status("warn", "nobody may use it") : status("good", "active");
}

function pager({ page, pages }, q) {
  const link = (id, text, page) =>
    h("a", { id, href: page >= 0 && page < pages && `#keys?${new URLSearchParams({ q, page })}` }, text);
  return h(
    "nav.pager",
    { id: "pager", "aria-label": "Pages" },
    link("previous", "Previous", page - 1),
    `Page ${number(page + 1)} of ${number(pages)}`,
    link("next", "Next", page + 1),
  );
}

export function key(state, feed, parameters) {
  const key = feed.data;
  if (!key) return [heading(parameters.get("name")), lag(feed)];
  const section = (id, title, ...content) => card({ id, title, trust: verified() }, content);
  const { recent, unread, departed, error } = key.uses;
  return [
    heading(key.name, h("bdi", { id: "description" }, key.state.description)),
    !isCurrent(feed) && lag(feed),
    h(
      "p.acts",
      link("uses", { q: key.name }, "Requests over time"),
      state.role === "operator" && [
        link("history", { q: key.name }, "History"),
        link("freeze", { target: "key", name: key.name }, "Freeze this key"),
      ],
    ),
    freezesOn(state, { key: key.name }).map(({ finding }) => h("p.notice.bad", finding.text)),
    cautions(key).map((text) => h("p.notice.warn", text)),
    key.owner && section("answer", "Owner nodes", answer(key.owner)),
    // It includes declarations, which nobody verifies, so it has no such mark.
    card({ id: "ways", title: "Ways to the key" }, ways(key.ways)),
    h(
      "div.columns",
      { id: "custody" },
      section("holders", "Who owns it", holders(key, state.roster)),
      h("div.stack", section("about", "About", about(key)), section("access", "Who may use it", access(key))),
    ),
    section("versions", "Versions", versions(key)),
    section(
      "last",
      "Latest requests",
      error ? lag({ state: "failed", error }) : [
        ownRequestsOnly(key.uses.only_own),
        unreadLogs(state.roster, unread, departed),
        usesTable(state, "last", recent),
      ],
    ),
  ];
}

function cautions({ state, confirmed, unproven, destroyed, exported, versions, backup, seats, owner }) {
  const outside = "Whoever has that copy can use the key alone, and no node logs it.";
  const waysAround = [
    versions.some((version) => version.imported) && `This key was imported. ${outside}`,
    exported && `This key was exported. ${outside}`,
    ...backup.cautions,
  ];
  return [
    !confirmed && "Too few nodes confirm that these records are the newest. A later change may be missing.",
    ...unproven.map((doubt) => `Unproven: ${doubt}.`),
    destroyed && "This key is destroyed at the nodes.",
    !destroyed && state.deletion && ["This key will be destroyed at the nodes ", time(state.deletion), "."],
    ...(state.deletion ? backup.deletion.map((line) => `Backup: ${line}.`) : []),
    state.disabled === "all" && "This key is disabled.",
    // The answer under the owner's rule lists these itself.
    ...(owner ? [] : waysAround),
    ...seats.filter(isDanger),
  ].filter(Boolean);
}

/** The first lines of `who-owns`. */
function answer({ headline, exceptions, nodes }) {
  return [
    h("p.prose", h("strong", headline)),
    exceptions.map((line) => h("p.notice.warn", line.replace(/^([A-Z][A-Z ]*?) {2,}/, "$1: "))),
    h("p.prose", nodes.join(" ")),
  ];
}

/** The headline and the five ways of `who-owns`. */
function ways({ headline, columns, rows, mistake }) {
  return [
    mistake && h("p.notice.warn", `The declarations are not used. ${mistake}`),
    h("p.prose", h("strong", headline[0]), " ", headline.slice(1).join(" ")),
    table(columns, rows.map((cells) => ({ cells }))),
  ];
}

const isDanger = (sentence) => sentence.includes("DANGER");

function holders(key, roster) {
  const item = (node) =>
    h(
      "li",
      h("div", h("strong", node.name), " ", node.departed && status("warn", "has left the roster")),
      h("div.end", node.provider, ", ", place(node)),
    );
  const sentences = [
    `Any ${key.threshold} of these ${count(key.holders.length, "node")} use it together.`,
    key.coalitions,
    ...key.backup.coalitions,
    key.losses,
    `An order by ${roster.quorum} of ${count(roster.operators, "operator")} can reshare it.`,
    ...key.seats.filter((sentence) => !isDanger(sentence)),
  ];
  const generations = key.backup.generations.filter(({ ended }) => !ended);
  const items = [key.holders.map(item), generations.map((generation) => h("li", custodians(generation)))];
  return [h("p.prose", sentences.join(" ")), h("ul.list", items)];
}

function about({ purpose, suite, state, protection }) {
  const { cosignatures, canaries } = state.demands;
  const demands = [cosignatures > 0 && count(cosignatures, "cosignature"), canaries && "valid canaries"];
  const facts = [
    ["Purpose", `${purpose} (${suite})`],
    ["Protection", protection ?? ""],
    ["Aliases", state.aliases.join(", ")],
    ["Tags", pairs(Object.entries(state.tags))],
    ["Conditions", demands.filter(Boolean).join(" and ")],
  ];
  const stated = facts.filter(([, value]) => value.length > 0);
  return h("dl", stated.map(([name, value]) => [h("dt", name), h("dd", value)]));
}

function access({ grants, decided_by: deciders }) {
  const item = ({ kind, name, terms }) => h("li", h("div", `${kind} `, h("strong", name), note(terms)));
  return [
    h("ul.list", grants.map(item)),
    empty(`${grants.length === 0 ? "Nobody. " : ""}Decided by ${deciders.join(", ")}.`),
  ];
}

function versions({ versions, state: { disabled, version_deletions: deletions } }) {
  const row = (version) => {
    const isDisabled = disabled === "all" || disabled.includes(version.version);
    const deletion = deletions.find((listed) => listed.version === version.version);
    const standing = deletion ? "awaits its deletion" : isDisabled && "disabled";
    const marks = [!version.destruction && standing, version.imported && "imported", version.exportable && "exportable"];
    return {
      cells: [
        [h("strong", `Version ${version.version}`), note([version.hybrid && "hybrid", ...marks].filter(Boolean).join(", "))],
        h("time", utc(version.ordered)),
        version.destruction ?? `${version.threshold} of ${version.nodes}`,
        version.epoch,
        h("code", version.public_key),
      ],
    };
  };
  return table(["Version", "Ordered", "Nodes", "Epoch", "Public key"], versions.map(row));
}

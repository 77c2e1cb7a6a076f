// The views of uses, log checkpoints and canaries, and the alarms that follow from them.

import { chart } from "./chart.js";
import { h } from "./dom.js";
import {
  card, count, empty, hash, heading, keyLink, nodeName, note, number, pairs, search, select, status, table, time,
  utc, verified,
} from "./parts.js";

/** The alarms that stand above every view, in the form of the cluster's findings. */
export function alarms({ roster, feeds }) {
  const found = [];
  const raise = (code, view, text, mend) => found.push({ code, severity: "critical", about: "alarms", view, text, mend });
  const { below = [], unread = [], kept } = feeds.uses.data ?? {};
  for (const log of unread.filter((log) => log.fault)) {
    raise("log_invalid", "uses", `The log of ${nodeName(roster, log.node)} does not verify`, KEEP_EVIDENCE);
  }
  for (const log of feeds.logs?.data?.filter((log) => log.alarm) ?? []) {
    raise("log_tampered", "evidence", `${nodeName(roster, log.node)} ${log.alarm}`, KEEP_EVIDENCE);
  }
  if (below.length > 0) {
    const uses = `${below.length === kept ? "At least " : ""}${count(below.length, "key operation")}`;
    const mend = "ask the client whether the request failed; with its journal, quorate audit reconcile";
    raise("use_below_threshold", "uses", `${uses} logged by fewer nodes than the key's threshold`, mend);
  }
  const fallen = feeds.canaries.data?.filter((canary) => canaryTone(canary) === "bad") ?? [];
  for (const canary of fallen) {
    const mend = "ask the node's administrator why: quorate canary list";
    raise("canary_not_valid", "evidence", `The canary of ${nodeName(roster, canary.node)} is ${canary.state}`, mend);
  }
  for (const [name, feed] of Object.entries(feeds)) {
    const mend = "compare with a console that asks the nodes themselves: quorate --direct console";
    if (feed.state === "invalid") raise("verification_failed", "overview", `Verification of the ${name} failed`, mend);
  }
  return found;
}

const KEEP_EVIDENCE = "keep the node's disk, and check the logs: quorate audit verify";

/** Gaps in the evidence, in the form of the cluster's findings. */
export function warnings({ roster, feeds }) {
  const warning = (code, entries, problem, mend) => {
    const names = entries?.map((entry) => nodeName(roster, entry.node)).join(", ");
    return names ? [{ code, severity: "warning", text: `${problem} ${names}`, mend }] : [];
  };
  const overdue = feeds.logs?.data?.filter((log) => log.overdue_at.length > 0);
  return [
    ...warning("uses_unread", feeds.uses.data?.unread, "requests cannot be read from", "quorate audit query"),
    ...warning("log_withheld", overdue, "witnesses lack a fresh checkpoint of", "quorate audit verify"),
  ];
}

export function ownRequestsOnly(onlyOwn) {
  return onlyOwn && h("p.notice.warn", "Only this client's own requests are shown. Operators and named readers see all.");
}

const OUTCOMES = [["", "Any outcome"], ["refused", "Refused"], ["granted", "Granted"]];
const PERIODS = [["1", "Last hour"], ["6", "Last 6 hours"], ["24", "Last 24 hours"]];

export function uses(state, found, parameters) {
  const feed = state.feeds.uses;
  const { below = [], undecided = [], unread = [], departed, behind, only_own: onlyOwn } = feed.data ?? {};
  const { recent, refused = [], searched, chart: counts } = found.data ?? {};
  const onlyRefused = parameters.get("outcome") === "refused";
  const isFiltered = parameters.get("q") || parameters.get("outcome");
  const nothing = isFiltered ? `None of the newest ${number(searched)} matches. "quorate audit query" searches whole logs.` : undefined;
  const filter = (name, label, options) => select({ class: "filter", name, "aria-label": label }, options, parameters.get(name));
  const allRefusals = new URLSearchParams({ ...Object.fromEntries(parameters), outcome: "refused" });
  return [
    heading("Requests", "A node logs each request before it answers. New requests appear here as they are logged."),
    ownRequestsOnly(onlyOwn),
    below.length > 0 && card(
      { id: "below", title: "Below the threshold", trust: verified(), feeds: [feed] },
      empty("Either the request failed half-way, or other nodes answered it without logging. Ask the client."),
      usesTable(state, "below", below),
    ),
    undecided.length > 0 && card(
      { id: "undecided", title: "Undecided", trust: verified(), feeds: [feed] },
      empty("Too few nodes show these requests, but a log that could complete them is unread."),
      usesTable(state, "undecided", undecided),
    ),
    h(
      "div.controls",
      { id: "filters" },
      search(parameters, "Search requests", "Key, client or operation"),
      filter("outcome", "Outcome", OUTCOMES),
      filter("hours", "Period of the chart", PERIODS),
    ),
    card(
      { id: "activity", title: "Over time", trust: verified(), feeds: [found] },
      behind && h("p.notice.warn", "The console is still catching up with the logs."),
      unreadLogs(state.roster, unread, departed),
      counts && chart(counts),
    ),
    (refused.length > 0 || onlyRefused) && card(
      { id: "refused", title: "Newest refusals", trust: verified(), feeds: [found] },
      found.data && usesTable(state, "refused", onlyRefused ? refused : refused.slice(0, 3), nothing),
      !onlyRefused && refused.length > 3 && h("p.pager", h("a", { href: `#uses?${allRefusals}` }, "More refusals")),
    ),
    !onlyRefused && card(
      { id: "recent", title: "Newest requests", trust: verified(), feeds: [found] },
      recent && usesTable(state, "recent", recent, nothing),
    ),
  ];
}

export function unreadLogs(roster, unread, departed) {
  return unread.map(({ node, reason, fault }) =>
    h(`p.notice.${fault ? "bad" : "warn"}`, `The log of ${nodeName(roster, node)} is unread: ${reason}`),
  ).concat(departed ? [h("p.notice.warn", `Incomplete: ${departed}.`)] : []);
}

export function usesTable(state, id, uses, nothing = "No request is logged.") {
  if (uses.length === 0) return empty(nothing);
  const row = (use) => ({
    id: `${id}-${use.id}`,
    tone: use.coverage === "below_threshold" ? "alarm" : use.granted.length === 0 && "refused",
    cells: [
      [keyLink(use.key), note(use.operation, use.items > 1 && ` × ${use.items}`, `, version ${use.version}`)],
      [time(use.at), note(h("time", utc(use.at)))],
      use.client && [use.client === state.identity ? "you" : use.client_name, note(hash(use.client))],
      details(use),
      [
        coverage(use),
        note(use.granted.map((node) => nodeName(state.roster, node)).join(", ")),
        use.refusals.map((reason) => note(use.granted.length > 0 && "Also refused: ", reason)),
      ],
    ],
  });
  return h("div.uses", { id: `${id}-table` }, table(["Key", "When", "Client", "Context", "Logged"], uses.map(row)));
}

function details(use) {
  const claims = pairs(Object.entries(use.claims ?? {}));
  return [
    use.legal && h("div", status("warn", "Legal process")),
    use.tally && tally(use.tally),
    pairs(Object.entries(use.context ?? {})),
    claims.length > 0 && note("The client claims ", claims),
  ];
}

function tally({ refusals, party, since, other_keys: otherKeys }) {
  const whose = { client: "this client", issuer: "this issuer's clients" }[party] ?? party;
  return [
    h("div", status("warn", `${count(refusals, "refusal")} counted`)),
    note(`Of ${whose} since ${utc(since)}`, otherKeys > 0 && `, ${number(otherKeys)} about other keys`),
  ];
}

function coverage({ coverage, granted, threshold }) {
  if (granted.length === 0) return status("bad", "Refused");
  const nodes = count(granted.length, "node");
  switch (coverage) {
    case "quorum":
      return status("good", `At ${nodes}`);
    case "below_threshold":
      return status("bad", `Below threshold: at ${granted.length} of the ${threshold} needed`);
    case "in_flight":
      return status("plain", `At ${nodes} so far`);
    case "not_needed":
      return status("plain", "Prepares a signature");
    default:
      return status("warn", `At ${nodes}, undecided`);
  }
}

export function evidence({ roster, feeds }) {
  const { logs, canaries } = feeds;
  const rows = logs?.data?.map((log) => logRow(roster, log));
  return [
    heading("Evidence", "Nodes cosign one another's logs, and administrators sign that nothing compels them."),
    card(
      { id: "logs", title: "Log checkpoints and witnesses", trust: logs && verified(), feeds: [logs] },
      !logs && empty("Only operators can read whole logs and their cosignatures."),
      rows && table(["Log", "Checkpoint", "Cosigned", "State"], rows),
    ),
    card(
      { id: "canaries", title: "Warrant canaries", trust: verified(), feeds: [canaries] },
      canaries.data && canariesTable(roster, canaries.data),
    ),
  ];
}

function logRow(roster, log) {
  const witness = ({ witness, size, at }) =>
    h("span.pair", { title: utc(at) }, h("bdi", nodeName(roster, witness)), ` ${number(size)}`);
  const newest = Math.max(...log.cosigned.map(({ at }) => at));
  return {
    tone: log.alarm && "alarm",
    cells: [
      h("strong", nodeName(roster, log.node)),
      log.root ? [`${number(log.size)} entries`, note(hash(log.root))] : "unknown",
      log.cosigned.length > 0 ? [log.cosigned.map(witness), note("Newest ", time(newest))] : "nobody",
      logState(roster, log),
    ],
  };
}

function logState(roster, { alarm, error, overdue_at: overdue, cosigned }) {
  if (alarm) return [status("bad", "Alarm"), note(alarm)];
  if (error) return [status("warn", "No checkpoint"), note(error)];
  if (overdue.length > 0) {
    return [status("warn", "Overdue"), note("at ", overdue.map((node) => nodeName(roster, node)).join(", "))];
  }
  return cosigned.length > 0 ? status("good", "Witnessed") : status("warn", "Not witnessed yet");
}

function canaryTone({ state, holds }) {
  if (holds) return state === "valid" ? "good" : "warn";
  // These three mean that nothing is known, not that a statement has ended.
  return ["unappointed", "unsigned", "unconfirmed"].includes(state) ? "warn" : "bad";
}

function canariesTable(roster, canaries) {
  if (canaries.length === 0) return empty("No node has an administrator who signs a canary.");
  const row = (canary) => ({
    tone: canaryTone(canary) === "bad" && "alarm",
    cells: [
      h("strong", nodeName(roster, canary.node)),
      canary.administrator,
      canary.signed && time(canary.signed),
      canary.expires && time(canary.expires),
      [status(canaryTone(canary), canary.state), !canary.holds && note(canary.text)],
    ],
  });
  return table(["Node", "Administrator", "Signed", "Expires", "State"], canaries.map(row));
}

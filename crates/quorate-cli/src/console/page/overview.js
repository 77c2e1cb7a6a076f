// The first view: a verdict, the worst finding with its cure, and then the rest of the cluster.

import { chart } from "./chart.js";
import { h } from "./dom.js";
import { usesTable } from "./evidence.js";
import { map } from "./map.js";
import {
  card, count, custodians, empty, heading, isCurrent, keyLink, nodeName, note, number, place, reported, status,
  time, utc, verified,
} from "./parts.js";
import { cure, ranked, sentence, verdict } from "./verdict.js";

export function overview(state) {
  const { roster, feeds } = state;
  const nodes = roster.nodes.map((entry) => withHealth(entry, feeds.nodes));
  const places = new Set(nodes.flatMap((node) => [node.location, node.home]));
  const findings = ranked(state);
  const { title, tone, cause } = verdict(state, nodes, findings);
  const worst = cause ?? findings.find(({ severity }) => severity !== "notice");
  const others = findingsCard(feeds, findings.filter((finding) => finding !== worst), worst);
  const uses = feeds.uses.data;
  return [
    heading(
      h("span", { class: tone }, title),
      `Cluster ${roster.name}: ${count(nodes.length, "node")} in ${count(places.size, "jurisdiction")}`,
      feeds.keys.data !== null && [", ", h("a", { href: "#keys" }, count(feeds.keys.data, "key"))],
      feeds.keys.data !== null && state.role === "client" && " granted to you",
      `. Changes need ${roster.quorum} of ${count(roster.operators, "operator")}.`,
    ),
    worst && worstCard(worst),
    // On a bad day, the findings come before the map.
    tone && others,
    card(
      {
        id: "nodes",
        title: "Nodes",
        trust: [verified("Roster verified"), reported("Health reported")],
        feeds: [feeds.nodes],
      },
      h("div.atlas", map(nodes), h("ul.list", { tabindex: nodes.length > 6 && 0 }, nodes.map(nodeItem))),
    ),
    card({ id: "activity", title: "The last hour", trust: verified(), feeds: [feeds.uses] }, uses && chart(uses.chart)),
    h("div.columns", { id: "outlook" }, !tone && others, endingsCard(state), feeds.moves && movesCard(state)),
    feeds.owner.data && ownerCard(roster, feeds.owner),
    backupsCard(feeds.backups),
    identitiesCard(feeds.identities),
    card(
      { id: "latest", title: "Latest uses", trust: verified(), feeds: [feeds.uses] },
      uses && usesTable(state, "latest", uses.recent),
    ),
  ];
}

function withHealth(entry, feed) {
  const health = feed.data?.find((node) => node.node === entry.node) ?? { state: "unknown" };
  let tone = "warn";
  if (health.state === "serving" && !health.detail) tone = "good";
  if (health.state === "unreachable") tone = "bad";
  // An old report of health must not look like health.
  if (!isCurrent(feed)) tone = "plain";
  return { ...health, ...entry, tone };
}

function nodeItem(node) {
  const latency = node.latency_micros > 0 && `${(node.latency_micros / 1000).toFixed(1)} ms`;
  const figures = node.version && [count(node.keys, "key"), latency].filter(Boolean).join(" · ");
  const state = node.tone === "plain" && node.state !== "unknown" ? `was ${node.state}` : node.state;
  return h(
    "li",
    h("div", h("strong", node.name), note(node.provider, ", ", place(node)), node.detail && note(node.detail)),
    h("div.end", { title: node.version && `Quorate ${node.version}` }, status(node.tone, state), note(figures)),
  );
}

const SEVERITY_TONES = { critical: "bad", warning: "warn", notice: "plain" };

function worstCard(finding) {
  const tone = SEVERITY_TONES[finding.severity];
  return h(
    `section.worst.${tone}`,
    { id: "worst", "aria-label": "The worst finding" },
    h("p", status(tone, finding.severity), " · ", h("strong", sentence(finding.text))),
    h("p", h("strong", "What to do: "), cure(finding)),
  );
}

function findingsCard(feeds, findings, worst) {
  const item = (finding) =>
    h("li", h("div", status(SEVERITY_TONES[finding.severity], finding.severity), " · ", finding.text, note(cure(finding))));
  const sources = ["nodes", "keys", "uses", "canaries", "backups", "identities", "owner", "logs", "freezes", "waiting"].flatMap((name) => feeds[name] ?? []);
  return card(
    { id: "findings", title: worst ? "Other findings" : "Findings", trust: reported(), feeds: sources },
    h("ul.list", findings.map(item)),
    findings.length === 0 && sources.every(isCurrent) && empty(worst ? "Nothing else needs attention." : "Nothing needs attention."),
  );
}

function ownerCard(roster, feed) {
  const { threshold, own, outside, enforced_by: enforcing, confirmed } = feed.data;
  const names = (nodes) => nodes.map((node) => nodeName(roster, node)).join(", ");
  const standing = confirmed
    ? status("good", "enforced")
    : status("warn", `not confirmed by ${names(own.filter((node) => !enforcing.includes(node)))}`);
  return card(
    { id: "owner", title: "The owner's rule", trust: verified(), feeds: [feed] },
    h("p.prose", `New versions and moves need a threshold of at least ${threshold}, and a node of yours. Each key's page says whether it needs one.`),
    h(
      "ul.list",
      h("li", h("div", h("strong", "Your nodes"), note(names(own))), h("div.end", standing)),
      h("li", h("div", h("strong", "Outside nodes"), note(names(outside)))),
    ),
  );
}

function backupsCard(feed) {
  const item = (generation) => {
    const isNewest = generation.generation === feed.data.generation;
    const state = isNewest ? status("plain", "current") : status("warn", "seeds still exist");
    return h("li", custodians(generation), h("div.end", state, note("due ", time(generation.due_at))));
  };
  const content = ({ line, generations }) => [
    h("p.prose", `Backups: ${line}.`),
    h("ul.list", generations.filter(({ ended }) => !ended).map(item)),
  ];
  return card(
    { id: "backups", title: "Backups", trust: [verified("Custodians verified"), reported("Age reported")], feeds: [feed] },
    feed.data && content(feed.data),
  );
}

function identitiesCard(feed) {
  const age = (due) => ({ node, name, days }) =>
    h("li", h("div", h("strong", name), node === due && note("Next to renew")), h("div.end", `${count(days, "day")} old`));
  const renewal = ({ old, since, unconfirmed, text }) =>
    h(
      "li",
      h("div", h("strong", `The renewal of ${old.name}`), note(sentence(text))),
      h("div.end", status("warn", unconfirmed ? "not proven closed" : "open"), note("began ", time(since))),
    );
  const content = ({ nodes, due_next: due, copies_count_since: since, open_renewals: open }) => [
    h(
      "p.prose",
      `No refresh changes a node's identity. Copies of disks still count back to the identities that joined on ${utc(since).slice(0, 10)}`,
      open ? "." : " or before; only operators see which renewals are closed.",
    ),
    h("ul.list", (open ?? []).map(renewal), nodes.map(age(due))),
  ];
  return card({ id: "identities", title: "Identities", trust: verified(), feeds: [feed] }, feed.data && content(feed.data));
}

const ENDINGS = {
  deletion: (key) => [keyLink(key), " is destroyed at the nodes"],
  grant: (key) => ["A grant of ", keyLink(key), " ends"],
  refresh: (key) => ["Scheduled refreshes of ", keyLink(key), " end"],
  rotation: (key) => ["Scheduled rotations of ", keyLink(key), " end"],
  canary: (node) => [h("a", { href: "#evidence" }, `The canary of ${node}`), " expires"],
};

function endingsCard({ endings: { rows, total }, feeds }) {
  const item = ({ at, kind, subject }) => h("li", h("div", ENDINGS[kind](subject)), h("div.end", time(at)));
  const sources = [feeds.keys, feeds.canaries, feeds.orders].filter(Boolean);
  return card(
    { id: "endings", title: "Ends soon", trust: reported(), feeds: sources },
    h("ul.list", rows.map(item)),
    total === 0 && sources.every(isCurrent) && empty("Nothing ends in the next 30 days."),
    total > rows.length && empty(`And ${number(total - rows.length)} later ones.`),
  );
}

function movesCard({ roster, feeds }) {
  const content = ({ done, total, rows }) => {
    if (total === 0) return empty("No move is under way, and none was ordered in the last day.");
    const summary = `${number(done)} of ${count(total, "move")} finished`;
    const overall = h("li", h("div", summary, progress(done, total, summary)));
    return h("ul.list", overall, rows.map((move) => moveItem(roster, move)));
  };
  return card(
    { id: "moves", title: "Moves of shares", trust: reported(), feeds: [feeds.orders, feeds.keys, feeds.moves] },
    feeds.moves.data && content(feeds.moves.data),
  );
}

const STEPS = ["prepare", "deal", "receive", "activate", "retire"];
const progress = (value, max, label) => h("progress", { value, max, "aria-label": label });

function moveItem(roster, move) {
  const names = (nodes) => nodes.map((node) => nodeName(roster, node)).join(", ");
  const steps = move.members.map((member) => member.steps ?? 0);
  const least = Math.min(...steps);
  const slowest = move.members.filter((_, at) => steps[at] === least).map((member) => member.node);
  const waits = least < STEPS.length
    ? `Waits for ${names(slowest)} to ${STEPS[least]}`
    : move.unsettled.length > 0 && `Old shares remain at ${names(move.unsettled)}`;
  const sum = steps.reduce((sum, step) => sum + step);
  const kind = move.recovery ? "recovery ordered" : move.scheduled ? "scheduled" : "ordered";
  const terms = `Version ${move.version}, ${kind} `;
  return h(
    "li",
    h(
      "div",
      keyLink(move.key),
      note(terms, time(move.ordered)),
      !move.done && [progress(sum, STEPS.length * steps.length, `Steps of ${move.key}`), note(waits)],
    ),
    h("div.end", move.done ? status("good", "finished") : status("warn", "unfinished")),
  );
}

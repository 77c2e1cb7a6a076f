// The pieces that all views share: cards, tables, states, times and names.

import { h } from "./dom.js";

export const number = (value) => String(value).replace(/\B(?=(\d{3})+$)/g, ",");
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const empty = (text) => h("p.empty", text);
export const note = (...content) => h("small", content);
export const heading = (title, ...lead) => h("div.heading", h("h1", title), h("p", lead));
export const hash = (hex) => h("code", { title: hex }, hex.slice(0, 16));
export const link = (view, parameters, text) => h("a", { href: `#${view}?${new URLSearchParams(parameters)}` }, text);
export const keyLink = (name) => link("key", { name }, name);

/** The search field of a view. A control of the class "filter" keeps its value in the address. */
export function search(parameters, label, placeholder) {
  return h("input.filter", {
    id: "search",
    name: "q",
    type: "search",
    value: parameters.get("q") ?? "",
    placeholder,
    autocomplete: "off",
    spellcheck: "false",
    "aria-label": label,
    "aria-keyshortcuts": "/",
  });
}

/** A choice among [value, text] pairs. */
export function select(attributes, options, chosen) {
  return h("select", attributes, options.map(([value, text]) => h("option", { value, selected: value === chosen && "" }, text)));
}

/** A state in words. The tone ("good", "warn", "bad" or "plain") only adds colour and shape. */
export const status = (tone, text) => h(`span.status.${tone}`, text);

export function nodeName(roster, index) {
  return roster.nodes.find((entry) => entry.node === index)?.name ?? `node ${index}`;
}

/** Names and values that users chose. Each is isolated, so its direction affects no neighbour. */
export function pairs(entries) {
  return entries.map(([name, value]) => h("span.pair", h("bdi", name), "=", h("bdi", value)));
}

const REGIONS = new Intl.DisplayNames("en", { type: "region", fallback: "code" });
export const country = (code) => (/^[A-Z]{2}$/.test(code) ? REGIONS.of(code) : code);

export function place({ location, home }) {
  return country(location) + (home === location ? "" : ` and ${country(home)}`);
}

/** The custodians of a generation of backups. */
export function custodians({ generation, threshold, custodians }) {
  const named = ({ name, jurisdiction, destroyed_at: destroyed }) =>
    `${name} (${country(jurisdiction)}${destroyed === null ? "" : "; says the seed is destroyed"})`;
  const title = `Generation ${generation}: any ${threshold} of ${count(custodians.length, "custodian")}`;
  return h("div", h("strong", title), note(custodians.map(named).join(", ")));
}

const UNITS = [[86_400, "day"], [3600, "hour"], [60, "minute"], [1, "second"]];

/** A time relative to now, with the exact one in its title. */
export function time(at) {
  const seconds = Math.abs(at - Date.now()) / 1000;
  const [size, unit] = UNITS.find(([size]) => seconds >= size) ?? UNITS.at(-1);
  const span = count(Math.round(seconds / size), unit);
  const text = at > Date.now() ? `in ${span}` : `${span} ago`;
  return h("time", { title: utc(at) }, seconds < 5 ? "just now" : text);
}

export function utc(at) {
  // A lying node can state a time that no Date holds, which must not stop the page.
  return new Date(at).toJSON()?.replace("T", " ").replace(/\.\d+/, "") ?? "an impossible time";
}

/** A table whose rows become labelled blocks on narrow screens. A row is { id, tone, cells }. */
export function table(columns, rows) {
  const cell = (content, at) => h("td", { "data-label": columns[at] }, h("div", content));
  return h(
    "table",
    h("thead", h("tr", columns.map((name) => h("th", { scope: "col" }, name)))),
    h("tbody", rows.map(({ id, tone, cells }) => h("tr", { id, class: tone }, cells.map(cell)))),
  );
}

/** The freezes on a key or a client, with those on everything for a key. */
export function freezesOn({ feeds }, { key, client }) {
  const stops = (freeze) => (client ? freeze.client === client : !freeze.client && !freeze.dealings && (freeze.key ?? key) === key);
  return feeds.freezes.data?.rows.filter(stops) ?? [];
}

/** The number of nodes that stop it. Each administrator's freeze is one of its own. */
export const frozenNodes = (state, subject) => new Set(freezesOn(state, subject).flatMap(({ nodes }) => nodes)).size;

/** The state of something frozen, or null. A freeze at some nodes may leave enough others. */
export function frozen(state, subject) {
  const nodes = frozenNodes(state, subject);
  if (nodes === 0) return null;
  return nodes < state.roster.nodes.length ? status("warn", `frozen at ${count(nodes, "node")}`) : status("bad", "frozen");
}

export const verified = (text = "Verified") => h("span.trust.verified", text);
export const reported = (text = "Reported") => h("span.trust.reported", text);

export const isCurrent = (feed) => feed.state === "fresh";

/** A section that states how far its content can be trusted, and whether its feeds are current. */
export function card({ id, title, trust, feeds = [] }, ...content) {
  const lagging = feeds.filter((feed) => feed && !isCurrent(feed));
  const worst = lagging.find((feed) => feed.state !== "loading") ?? lagging[0];
  return h(
    "section.card",
    { id, "aria-label": title, "data-state": worst?.state ?? "fresh" },
    h("div.title", h("h2", title), trust),
    worst && lag(worst),
    h("div.content", { id: `${id}-content` }, content),
  );
}

/** Whether a card without content can be left out. A failed look-up must not pass for an empty one. */
export const isQuiet = (feeds) => feeds.every((feed) => isCurrent(feed) || feed.state === "loading");

export function lag({ state, at, error }) {
  if (state === "loading") return empty("Asking the cluster …");
  const word = { stale: "Stale. ", failed: "Unavailable. ", invalid: "Verification failed. " }[state];
  const tone = state === "invalid" ? "bad" : "warn";
  return h(`p.notice.${tone}`, h("strong", word), at && ["Last read ", time(at), ". "], error);
}

// Turns rules, actions and sources into boxes and edges.

import { typeTitle } from "../../core/action-types.js";
import { number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { ownerOf } from "../../core/objects.js";
import { isOpenEnded, reachOf, republishesOf } from "../../core/republish.js";
import { href } from "../../core/router.js";
import { displayName, ruleURL } from "../../components/links.js";
import { backlogCount } from "../../components/sinks.js";
import { causeText, sourceStates } from "../source/state.js";

/** @typedef {Omit<FlowBox, "next" | "previous">} Description */

const [SOURCE, EVENT] = ["$bridges/", "$events/"];
/** @type {Record<SourceSummary["state"], HealthState>} the node gives a source no verdict */
const SOURCE_HEALTH = {
  disconnected: "failing",
  connecting: "unknown",
  unknown: "unknown",
  connected: "healthy",
  unread: "idle",
  disabled: "disabled",
};

/** @type {Map<string, import("../../components/icon.js").IconName>} by an action's type */
const ICONS = new Map([
  ["http", "webhooks"],
  ["pgsql", "database"],
  ["mysql", "database"],
  ["redis", "key"],
  ["influxdb", "series"],
  ["archive", "messages"],
  ["file", "file"],
  ["disk_log", "file"],
]);

/**
 * @param {string} filter
 * @returns {Description}
 */
function topicBox(filter) {
  const url = href("topics", "", { filter });
  return { id: `topic:${filter}`, column: "input", icon: "topics", kind: t("Topic"), name: filter, url, filter };
}

/**
 * An archive reads many events, so those of one rule share a box.
 * @param {string[]} topics
 * @returns {Description}
 */
function eventBox(topics) {
  const names = topics.map((topic) => topic.slice(EVENT.length)).sort();
  const [name, detail] = names.length > 1 ? [t("{n} events", { n: names.length }), names.join(", ")] : names;
  return { id: `event:${names}`, column: "input", icon: "event", kind: t("Event"), name, detail };
}

/**
 * @param {string} id
 * @param {SourceSummary} [source]
 * @returns {Description}
 */
function sourceBox(id, source) {
  const state = source?.state ?? "unknown";
  const message = source ? causeText(source) : "";
  const [reason, detail] = state === "disconnected" ? ["source_disconnected", message] : [""];
  return {
    id: `source:${id}`,
    column: "input",
    icon: "sources",
    kind: t("Source"),
    name: source?.object.name ?? id,
    url: source && href("sources", id),
    detail: source?.object.definition.parameters?.topic,
    health: { state: SOURCE_HEALTH[state], reason, message, detail, next: null },
    stateLabel: sourceStates()[state][1],
  };
}

/**
 * @param {Rule} rule
 * @returns {Description}
 */
function ruleBox({ id, kind, description, health, rate, metrics }) {
  return {
    id: `rule:${id}`,
    column: "rule",
    icon: "rules",
    kind: kind === "rule" ? t("Rule") : t("Trigger"),
    name: displayName(id),
    url: ruleURL(id),
    detail: description,
    health,
    rate,
    counters: [
      [t("Passed"), number(metrics.passed)],
      [t("Filtered out"), number(metrics["failed.no_result"])],
      [t("Errors"), number(metrics.errors)],
    ],
  };
}

/**
 * @param {Sink} sink
 * @returns {Description}
 */
function sinkBox({ id, type, name, url, health, rate, success, queued, dead_letters: deadLetters }) {
  return {
    id: `action:${id}`,
    column: "action",
    icon: ICONS.get(type) ?? "deliveries",
    kind: typeTitle(type),
    name,
    url: href("actions", id),
    detail: url ?? undefined,
    health,
    rate,
    counters: [
      [t("Delivered"), number(success)],
      [t("Queued"), backlogCount(queued)],
      [t("Dead letters"), backlogCount(deadLetters)],
    ],
  };
}

/**
 * @param {Rule} rule
 * @param {ReturnType<typeof republishesOf>[number]} republish
 * @param {number | null} rowRate of the rule
 * @returns {Description}
 */
function republishBox({ id, health }, { position, item, settings }, rowRate) {
  const isOwnFault = health.reason.startsWith("republish_") && health.message.startsWith(`Action ${position},`);
  const isDisabled = item.enable === false || health.state === "disabled";
  /** @type {Health} */
  const disabled = { state: "disabled", reason: "disabled", message: "", next: null };
  const topic = String(settings.topic ?? "");
  return {
    id: `republish:${id}:${position}`,
    column: "action",
    icon: "republish",
    kind: t("Republish"),
    name: topic || t("Republish"),
    url: ruleURL(id),
    detail: isOpenEnded(topic) ? t("Its topic comes from the row, so it may reach other rules.") : undefined,
    health: isOwnFault ? health : isDisabled ? disabled : undefined,
    // The node does not say how many of the rule's rows meet a condition.
    rate: isDisabled ? 0 : item.when && rowRate !== 0 ? null : rowRate,
  };
}

/**
 * @param {FlowData} data
 * @param {(rule: Rule) => number | null} rowRate
 * @returns {FlowBox[]} in the order of the rules, and then what no rule refers to
 */
export function buildGraph({ rules, sinks, sources }, rowRate) {
  /** @type {Map<string, FlowBox>} */
  const boxes = new Map();
  const add = (/** @type {Description} */ description) => {
    const box = boxes.get(description.id) ?? { ...description, next: [], previous: [] };
    boxes.set(box.id, box);
    return box;
  };
  const connect = (/** @type {FlowBox} */ from, /** @type {FlowBox} */ to) => {
    if (from.next.includes(to)) return;
    from.next.push(to);
    to.previous.push(from);
  };
  const sinksByID = new Map(sinks.data.map((sink) => [sink.id, sink]));
  // A rule's `sinks` lack these.
  const consoles = sinks.data.filter(({ type }) => type === "console");
  const inputBox = (/** @type {string} */ topic) => {
    if (!topic.startsWith(SOURCE)) return topicBox(topic);
    const id = topic.slice(SOURCE.length);
    return sourceBox(
      id,
      sources.data.find(({ object }) => object.id === id),
    );
  };
  /** @type {[FlowBox, string][]} */
  const templates = [];
  for (const rule of rules.data) {
    const box = add(ruleBox(rule));
    const events = rule.from.filter((topic) => topic.startsWith(EVENT));
    for (const topic of rule.from) if (!events.includes(topic)) connect(add(inputBox(topic)), box);
    if (events.length) connect(add(eventBox(events)), box);
    for (const sink of rule.sinks.flatMap((id) => sinksByID.get(id) ?? [])) connect(box, add(sinkBox(sink)));
    for (const sink of consoles) if (ownerOf(sink.id).key.name === rule.id) connect(box, add(sinkBox(sink)));
    for (const republish of republishesOf(rule)) {
      const action = add(republishBox(rule, republish, rowRate(rule)));
      connect(box, action);
      const { topic, direct_dispatch: bypassesRules } = republish.settings;
      if (topic && String(bypassesRules) !== "true") templates.push([action, String(topic)]);
    }
  }
  const topics = [...boxes.values()].filter(({ filter }) => filter);
  for (const [action, template] of templates) {
    const reaches = reachOf(template);
    for (const topic of topics) if (reaches(topic.filter ?? "")) connect(action, topic);
  }
  for (const source of sources.data) add(sourceBox(source.object.id, source));
  for (const sink of sinks.data) add(sinkBox(sink));
  return [...boxes.values()];
}

/**
 * The boxes that messages pass before and after the given ones, and those themselves.
 * @param {FlowBox[]} boxes
 */
export function pathsThrough(boxes) {
  const closure = (/** @type {"next" | "previous"} */ direction) => {
    const found = new Set(boxes);
    for (const box of found) for (const neighbour of box[direction]) found.add(neighbour);
    return found;
  };
  const [before, after] = [closure("previous"), closure("next")];
  return {
    boxes: new Set([...before, ...after]),
    /** @type {(from: FlowBox, to: FlowBox) => boolean} */
    hasEdge: (from, to) => before.has(to) || after.has(from),
  };
}

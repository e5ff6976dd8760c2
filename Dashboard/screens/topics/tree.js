// The topics that the explorer has seen, by their levels. All that it keeps is bounded.

import { withShortPayload } from "../../components/payload.js";

export const MAX_NODES = 10000;
/** The last level of a deeper topic holds the rest. */
const MAX_DEPTH = 16;
export const MAX_PAYLOAD = 8192;
const MAX_POINTS = 60;
const MAX_SERIES = 6;
/** Rates are counted in two periods of this length. */
const PERIOD = 5000;

/**
 * The numbers in a payload: the payload itself, or the members of a JSON object and of the objects in it.
 * @param {string} payload
 * @returns {[name: string, value: number][]}
 */
function numbersIn(payload) {
  /** @type {(value: unknown, name: string, depth: number) => [string, number][]} */
  const find = (value, name, depth) => {
    // A plot would show a 64-bit id rounded.
    if (typeof value === "number" && Math.abs(value) > Number.MAX_SAFE_INTEGER) return [];
    if (Number.isFinite(value)) return [[name, Number(value)]];
    const members = value && typeof value === "object" && depth < 2 ? Object.entries(value) : [];
    return members.flatMap(([key, member]) => find(member, `${name}.${key}`, depth + 1));
  };
  try {
    return /^\s*[{\d-]/.test(payload) ? find(JSON.parse(payload), "payload", 0) : [];
  } catch (error) {
    if (error instanceof SyntaxError) return [];
    throw error;
  }
}

export class TopicNode {
  /**
   * @param {string} level
   * @param {string} topic
   */
  constructor(level, topic) {
    this.level = level;
    this.topic = topic;
    /** @type {Map<string, TopicNode>} */
    this.children = new Map();
    /** @type {(LiveMessage & { isTruncated: boolean }) | null} */
    this.last = null;
    /** @type {Map<string, [time: number, value: number][]>} */
    this.series = new Map();
    this.isRetained = false;
    /** @type {string | undefined} the beginning of the retained payload, unless it is binary */
    this.retainedText = undefined;
    /** @type {boolean | undefined} what the user has chosen */
    this.isOpen = undefined;
    /** Messages on it and below it: in all, and in the last two periods. */
    this.counts = { total: 0, period: 0, current: 0, previous: 0 };
  }

  /** @param {number} elapsed milliseconds since the exploration began */
  turn(elapsed) {
    const { counts } = this;
    const period = Math.floor(elapsed / PERIOD);
    if (period !== counts.period)
      Object.assign(counts, { period, previous: period === counts.period + 1 ? counts.current : 0, current: 0 });
    return counts;
  }

  /**
   * Messages per second, over the last five to ten seconds.
   * @param {number} elapsed
   */
  rate(elapsed) {
    const { current, previous, period } = this.turn(elapsed);
    return (1000 * (current + previous)) / Math.max(1000, (elapsed % PERIOD) + (period ? PERIOD : 0));
  }

  /** @returns {boolean} whether a topic below it has a retained message */
  hasRetainedBelow() {
    return [...this.children.values()].some((child) => child.isRetained || child.hasRetainedBelow());
  }

  /** After the retained messages on it and below it have been deleted. */
  forgetRetained() {
    this.isRetained = false;
    for (const child of this.children.values()) child.forgetRetained();
  }

  /** @param {LiveMessage} message */
  take(message) {
    const isTruncated = message.payload.length > MAX_PAYLOAD;
    this.last = { ...withShortPayload(message, MAX_PAYLOAD), isTruncated };
    if (message.retain) this.isRetained = message.payload !== "";
    const { payload, payload_encoding: encoding, payload_decoded: decoded } = message;
    const json = decoded ? (decoded.json ?? "") : encoding === "base64" ? "" : payload;
    for (const [name, value] of json.length > MAX_PAYLOAD ? [] : numbersIn(json)) {
      if (!this.series.has(name) && this.series.size < MAX_SERIES) this.series.set(name, []);
      const points = this.series.get(name) ?? [];
      if (points.push([message.timestamp, value]) > MAX_POINTS) points.shift();
    }
  }
}

export class TopicTree {
  constructor() {
    this.root = new TopicNode("", "");
    this.size = 0;
    /** Whether a topic was left out. */
    this.isFull = false;
    this.startedAt = performance.now();
  }

  get elapsed() {
    return performance.now() - this.startedAt;
  }

  /**
   * The nodes from the root to a topic, which are added if there is room.
   * @param {string} topic
   * @returns {TopicNode[]} empty if there is none
   */
  path(topic) {
    const levels = topic.split("/");
    if (levels.length > MAX_DEPTH) levels.push(levels.splice(MAX_DEPTH - 1).join("/"));
    const nodes = [this.root];
    for (const [index, level] of levels.entries()) {
      const { children } = nodes[index];
      const node = children.get(level) ?? new TopicNode(level, levels.slice(0, index + 1).join("/"));
      if (!children.has(level)) {
        this.isFull ||= this.size + levels.length - index > MAX_NODES;
        if (this.isFull) return [];
        children.set(level, node);
        this.size++;
      }
      nodes.push(node);
    }
    return nodes;
  }

  /** @param {LiveMessage} message */
  add(message) {
    const [nodes, { elapsed }] = [this.path(message.topic), this];
    for (const counts of nodes.map((node) => node.turn(elapsed))) {
      counts.total++;
      counts.current++;
    }
    nodes.at(-1)?.take(message);
  }
}

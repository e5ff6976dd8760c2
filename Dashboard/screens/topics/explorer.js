// A live tree of the topics that a filter matches. The node is subscribed only while the tree is on screen.

import { followMessages, operate, session } from "../../core/api.js";
import { h, patch, replace } from "../../core/dom.js";
import { number } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { setQuery } from "../../core/router.js";
import { latestOnly, poll } from "../../core/tasks.js";
import { button, field, form, input } from "../../components/form.js";
import { icon } from "../../components/icon.js";
import { card, padded } from "../../components/layout.js";
import { shortened } from "../../components/links.js";
import { payloadPreview } from "../../components/payload.js";
import { publisher } from "../../components/publish.js";
import { badge, emptyState, messageOf, notice, toast } from "../../components/states.js";
import { topicDetails } from "./details.js";
import { confirmDeleteMatching } from "./retained.js";
import { MAX_NODES, TopicTree } from "./tree.js";

/** @typedef {import("./tree.js").TopicNode} TopicNode */

const MAX_ROWS = 300;
const MAX_RETAINED = 1000;
/** A level with more children is closed at first. */
const OPEN_UP_TO = 20;
const collator = new Intl.Collator("en", { numeric: true });

/** @param {TopicNode} node */
function isOpen(node) {
  return node.isOpen ?? node.children.size <= OPEN_UP_TO;
}

/**
 * @param {TopicNode} parent
 * @param {{ left: number }} room for rows
 * @param {(node: TopicNode) => Child} row
 * @returns {Child}
 */
function branch(parent, room, row) {
  const children = [...parent.children.values()].sort((one, other) => collator.compare(one.level, other.level));
  const items = children.map(
    (node) =>
      room.left-- > 0 && h("li", {}, row(node), node.children.size > 0 && isOpen(node) && branch(node, room, row)),
  );
  return h("ul", {}, items);
}

/**
 * @param {TopicNode} node
 * @param {{ elapsed: number, isSelected: boolean, select: () => void, redraw: () => void }} options
 */
function treeRow(node, { elapsed, isSelected, select, redraw }) {
  const { level, topic, children, last, isRetained } = node;
  const toggle = () => {
    node.isOpen = !isOpen(node);
    redraw();
  };
  const folding = {
    class: "plain",
    "aria-expanded": String(isOpen(node)),
    "aria-label": t("Levels below {topic}", { topic }),
  };
  const value = last ? payloadPreview(last, 120) : isRetained && (node.retainedText ?? t("Binary payload"));
  const clear = () =>
    confirmDeleteMatching(`${topic}/#`, () => {
      node.forgetRetained();
      redraw();
    });
  const clearing = t("Delete the retained messages at and below {topic}", { topic: topic || "/" });
  return h(
    "div",
    { class: "topic", "aria-current": isSelected && "true" },
    children.size ? button(icon("open"), toggle, folding) : h("span", { class: "leaf" }),
    button(shortened(level || "/"), last || isRetained ? select : toggle, {
      class: "link mono",
      "aria-label": topic || "/",
    }),
    isRetained && badge("neutral", t("Retained")),
    h("span", { class: "value clip mono muted" }, value),
    node.hasRetainedBelow() && button(icon("delete"), clear, { class: "plain", "aria-label": clearing, title: clearing }),
    h("small", { class: "muted" }, `${number(node.rate(elapsed))}/s`),
  );
}

/** @param {Page} page */
export function explorer(page) {
  if (!session.isAdministrator)
    return card("", null, emptyState("topics", t("Your role can only view."), t("Only administrators see payloads.")));
  const filter = input({ class: "mono", value: page.query.get("filter") ?? "#", required: true });
  const [bar, body, details] = [
    h("div", { class: "result-bar" }),
    h("div", { class: "stack" }),
    h("div", { class: "stack" }),
  ];
  const [nextStream, nextSelection] = [latestOnly(page.signal), latestOnly(page.signal)];
  const message = publisher("");
  const state = { tree: new TopicTree(), phase: "idle", skipped: 0, retained: 0, failure: "", selected: "" };

  /** @param {TopicNode} node */
  function select(node) {
    state.selected = message.topic.value = node.topic;
    replace(details, topicDetails(node, nextSelection()));
    details.scrollIntoView({ block: "nearest" });
    draw();
  }

  function draw() {
    const { tree, phase, skipped, failure } = state;
    if (phase === "idle") {
      return patch(
        body,
        failure
          ? notice("bad", failure)
          : emptyState(
              "topics",
              t("See what is published"),
              t("Enter a filter. The node subscribes to it only while this page is open."),
            ),
      );
    }
    const [room, { elapsed }] = [{ left: MAX_ROWS }, tree];
    const rows = branch(tree.root, room, (node) =>
      treeRow(node, { elapsed, isSelected: node.topic === state.selected, select: () => select(node), redraw: draw }),
    );
    const words = [
      { live: t("Live"), connecting: t("Connecting"), paused: t("Paused"), hidden: t("Paused") }[phase],
      t("{n} message|{n} messages", { n: tree.root.counts.total }),
      state.retained > MAX_RETAINED &&
        t("The first {n} of {count} retained messages", { n: MAX_RETAINED, count: state.retained }),
      skipped > 0 && t("{n} skipped", { n: skipped }),
    ];
    patch(
      bar,
      h("span", {}, words.filter(Boolean).join(" · ")),
      phase === "paused" ? button(t("Resume"), () => void follow()) : button(t("Pause"), () => pause("paused")),
    );
    patch(
      body,
      failure && notice("bad", failure),
      tree.isFull &&
        notice(
          "warning",
          t("The tree is full at {n} levels, so new topics are left out. Use a narrower filter.", { n: MAX_NODES }),
        ),
      tree.size
        ? h("div", { class: "tree" }, rows)
        : emptyState("topics", t("Waiting for messages"), t("Topics appear here when a message is published.")),
      room.left < 0 &&
        h(
          "p",
          { class: "card-footer" },
          t("The first {n} rows are shown. Close a level, or use a narrower filter.", { n: MAX_ROWS }),
        ),
    );
  }

  /** @param {string} phase */
  function pause(phase) {
    nextStream();
    state.phase = phase;
    draw();
  }

  async function follow() {
    const [signal, topic, { tree }] = [nextStream(), page.query.get("filter") ?? "#", state];
    Object.assign(state, { phase: "connecting", failure: "" });
    try {
      /** @type {{ data: { topic: string, text?: string }[], count: number }} */
      const retained = await operate("retainer.previews", { filter: topic, offset: 0, limit: MAX_RETAINED }, signal);
      for (const each of retained.data)
        Object.assign(tree.path(each.topic).at(-1) ?? {}, { isRetained: true, retainedText: each.text });
      state.retained = retained.count;
      for await (const { messages, skipped } of followMessages(topic, signal)) {
        messages.forEach((each) => tree.add(each));
        Object.assign(state, { phase: "live", skipped: state.skipped + skipped });
      }
    } catch (error) {
      if (!signal.aborted) Object.assign(state, { phase: tree.size ? "paused" : "idle", failure: messageOf(error) });
    }
  }

  function start() {
    setQuery(page, { filter: filter.value });
    nextSelection();
    replace(details);
    patch(bar);
    Object.assign(state, { tree: new TopicTree(), skipped: 0, selected: "" });
    follow();
  }

  const onVisibility = () =>
    document.hidden
      ? ["live", "connecting"].includes(state.phase) && pause("hidden")
      : state.phase === "hidden" && follow();
  document.addEventListener("visibilitychange", onVisibility, { signal: page.signal });
  if (page.query.has("filter")) start();
  poll(
    page.signal,
    500,
    async () => draw(),
    (error) => toast("bad", messageOf(error)),
  );
  const search = h(
    "form",
    { class: "message-filters", onsubmit: (/** @type {Event} */ event) => (event.preventDefault(), start()) },
    field(t("Topic filter"), filter),
    h("button", { class: "primary" }, t("Explore")),
  );
  const publish = form(
    async () => toast("good", await message.publish()),
    message.fields,
    h("div", { class: "row end" }, h("button", {}, t("Publish"))),
  );
  return h(
    "div",
    { class: "columns wide-left" },
    card("", null, search, bar, body),
    h("div", { class: "stack" }, details, card(t("Publish a message"), null, padded(publish))),
  );
}

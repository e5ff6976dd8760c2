// Dead letters, grouped by sink and cause. Looking at them never removes them.

import { get, post, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { number, time } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { isBacklogKnown } from "../../core/status.js";
import { highlightedJSON, preformatted } from "../../components/code.js";
import { confirm, openDialog } from "../../components/dialog.js";
import { button } from "../../components/form.js";
import { icon } from "../../components/icon.js";
import { card, fold } from "../../components/layout.js";
import { messageLink, sinkLink, timeLabel } from "../../components/links.js";
import { exportRows } from "../../components/progress.js";
import { announce, liveRegion, missingNodes, toast } from "../../components/states.js";
import { groupSource } from "./group-source.js";
import { requestDetails } from "./attempts.js";
import { confirmReplay, forEachFilter, replayOne, selection } from "./replay.js";

const MAX_LISTED = 50;

/**
 * Each node reports its own groups.
 * @param {DeadLetterGroup[]} parts
 */
function merged(parts) {
  /** @type {Map<string, DeadLetterGroup>} */
  const groups = new Map();
  for (const part of [...parts].sort((a, b) => a.last_at - b.last_at)) {
    const key = JSON.stringify([part.sink, part.cause]);
    const known = groups.get(key) ?? { ...part, count: 0, parts: [] };
    groups.set(key, {
      ...part,
      count: known.count + part.count,
      first_at: Math.min(known.first_at, part.first_at),
      parts: [...(known.parts ?? []), part],
    });
  }
  return [...groups.values()].sort((a, b) => b.count - a.count);
}

/**
 * @param {DeadLetterGroup} group
 * @param {() => void} refresh
 */
function confirmPurge(group, refresh) {
  confirm({
    title: t("Purge {n} dead letter|Purge {n} dead letters", { n: group.count }),
    verb: t("Purge"),
    isDestructive: true,
    content: h("p", {}, t("They are deleted and cannot be replayed. Export them first to keep a copy.")),
    async action() {
      let purged = 0;
      const failures = await forEachFilter(selection([group]), async (filter) => {
        purged += (await post("dead_letters/purge", filter)).data[0].purged;
      });
      refresh();
      const outcome = t("Purged {n} dead letter.|Purged {n} dead letters.", { n: purged });
      if (failures.length) throw new Error([outcome, ...failures].join(" "));
      announce(outcome);
    },
  });
}

/**
 * @param {DeadLetterGroup} group
 * @param {() => void} refresh
 */
async function inspect(group, refresh) {
  const query = { sink: group.sink, exact_cause: group.cause };
  /** @type {Listing<DeadLetter>} */
  const { data, meta } = await get("dead_letters", { ...query, limit: MAX_LISTED });
  let replayed = 0;
  const extent = h("span", { class: "muted" });
  const showExtent = () =>
    (extent.textContent = t("The newest {shown} of {count}", {
      shown: data.length - replayed,
      count: group.count - replayed,
    }));
  showExtent();
  const letters = data.map((letter) => {
    const element = fold(
      [timeLabel(letter.at), h("span", { class: "muted" }, letter.node)],
      h(
        "div",
        { class: "row between" },
        h("span", {}, t("Message"), " ", messageLink(letter.message_id)),
        button(t("Replay this one"), async () => {
          await replayOne(letter);
          element.remove();
          replayed++;
          showExtent();
          refresh();
          toast("good", t("Queued again."));
        }),
      ),
      requestDetails(letter.request),
      h("h3", {}, t("Response")),
      preformatted(highlightedJSON(letter.response || letter.error)),
    );
    return element;
  });
  const exportAll = () =>
    exportRows("dead-letters.jsonl", (cursor, signal) =>
      get("dead_letters", { ...query, limit: 1000, cursor }, signal),
    );
  const dialog = openDialog(
    `${group.sink_name} · ${group.cause}`,
    [
      missingNodes(meta.missing_nodes),
      h(
        "div",
        { class: "row between" },
        extent,
        h(
          "div",
          { class: "row" },
          button(t("Export as JSONL"), exportAll),
          button(t("Purge"), () =>
            confirmPurge({ ...group, count: group.count - replayed }, () => {
              dialog.close();
              refresh();
            }),
          ),
        ),
      ),
      h("div", { class: "folds" }, letters),
    ],
    "drawer",
  );
}

/**
 * @param {DeadLetterGroup} group
 * @param {boolean} namesSink
 * @param {() => void} refresh
 */
function groupView(group, namesSink, refresh) {
  const [first, last] = [group.first_at, group.last_at].map((at) => time(at).slice(0, -4));
  return h(
    "li",
    {},
    icon("bad"),
    h(
      "div",
      { class: "stack tight" },
      h(
        "div",
        { class: "row" },
        h("strong", {}, `${group.cause} × ${number(group.count)}`),
        namesSink && sinkLink(group.sink, group.sink_name),
        h("span", { class: "muted" }, t("first {first}, last {last}", { first, last })),
      ),
      preformatted(group.response || group.error),
    ),
    session.isAdministrator &&
      h(
        "div",
        { class: "row" },
        button(t("Inspect"), () => inspect(group, refresh)),
        button(t("Replay"), () => confirmReplay([group], refresh)),
      ),
  );
}

/**
 * @param {AbortSignal} signal
 * @param {string} [sink] all sinks without it; a rule's own, `rule:<id>`, are shown only if there are any
 */
export function deadLetterGroups(signal, sink) {
  /** @param {{ data: DeadLetterGroup[], meta: { missing_nodes?: string[] } }} listing */
  const view = ({ data, meta }) => {
    const groups = merged(data);
    if (!groups.length && sink?.startsWith("rule:")) return null;
    const all =
      session.isAdministrator &&
      groups.length > 1 &&
      button(t("Replay all"), () => confirmReplay(groups, refresh), { class: "plain" });
    return card(
      t("Dead letters"),
      all,
      missingNodes(meta.missing_nodes),
      groups.length
        ? h(
            "ul",
            { class: "dead-letters" },
            groups.slice(0, MAX_LISTED).map((group) => groupView(group, !sink, refresh)),
          )
        : h(
            "p",
            { class: "padded muted" },
            isBacklogKnown()
              ? t("None. A row that is refused or runs out of attempts is kept here for replay.")
              : t("Unknown: the cores that count them are not available."),
          ),
      groups.length > MAX_LISTED &&
        h(
          "p",
          { class: "card-footer" },
          t("The largest {shown} of {count} groups", { shown: MAX_LISTED, count: groups.length }),
        ),
    );
  };
  const source = groupSource(sink);
  const region = liveRegion(signal, source.load, view);
  const refresh = () => {
    source.expire();
    region.refresh();
  };
  return region.element;
}

import { classify } from "../core/alarms.js";
import { h } from "../core/dom.js";
import { duration, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { icon } from "./icon.js";
import { displayName, payloadCheckLink, ruleLink, sinkLink, withDisplayNames } from "./links.js";
import { nodeMessage } from "./states.js";

/**
 * @param {string} kind
 * @param {string} subject
 */
export function subjectOf(kind, subject) {
  const ofRows = ["rows_lost", "rows_refused", "rows_unaffected", "row_stuck", "replies_failed", "redis_replication"];
  if (["action", "publishers_held", "destination_failing", ...ofRows].includes(kind)) return sinkLink(subject);
  if (["rule_failing", "rule_state_unavailable"].includes(kind)) return ruleLink(subject);
  if (kind.startsWith("source_")) return h("a", { href: href("sources", subject) }, subject);
  if (kind === "payloads_invalid") return payloadCheckLink(subject);
  return h("span", { class: "muted" }, displayName(subject));
}

/**
 * @param {Alarm[]} raised one alarm, on the nodes that have raised it
 * @param {Child} [control]
 */
export function alarmItem(raised, control) {
  const [{ name, message, activated, duration: lasted }] = raised;
  const { kind, subject, tone, title } = classify(name);
  const since = Math.min(...raised.map((alarm) => Date.parse(alarm.activate_at)));
  const nodes = raised.map(({ node }) => node).join(", ");
  return h(
    "li",
    { class: activated ? tone : "neutral" },
    icon(activated ? tone : "neutral"),
    h(
      "div",
      {},
      h("div", { class: "row" }, h("strong", {}, title), subjectOf(kind, subject)),
      h("p", {}, nodeMessage(kind, withDisplayNames(message))),
      h(
        "small",
        { class: "muted" },
        activated
          ? t("For {age}, on {nodes}", { age: duration(Math.max(0, Date.now() - since)), nodes })
          : t("From {time} for {age}, on {nodes}", {
              time: timestamp(since).slice(0, 19),
              age: duration(lasted),
              nodes,
            }),
      ),
    ),
    control,
  );
}

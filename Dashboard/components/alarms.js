import { classify } from "../core/alarms.js";
import { h } from "../core/dom.js";
import { duration, timestamp } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href } from "../core/router.js";
import { icon } from "./icon.js";
import { displayName, payloadCheckLink, ruleLink, sinkLink, withDisplayNames } from "./links.js";
import { nodeMessage } from "./states.js";

/** @param {ReturnType<typeof classify>} alarm */
export function subjectOf({ about, subject }) {
  if (about === "action") return sinkLink(subject);
  if (about === "rule") return ruleLink(subject);
  if (about === "source") return h("a", { href: href("sources", subject) }, subject);
  if (about === "payloadCheck") return payloadCheckLink(subject);
  return h("span", { class: "muted" }, displayName(subject));
}

/**
 * @param {Alarm[]} raised one alarm, on the nodes that have raised it
 * @param {Child} [control]
 * @param {string[]} others the titles of further alarms of its subject
 */
export function alarmItem(raised, control, others = []) {
  const [{ message, activated, duration: lasted }] = raised;
  const classified = classify(raised[0]);
  const { kind, tone, title } = classified;
  const since = Math.min(...raised.map((alarm) => Date.parse(alarm.activate_at)));
  const nodes = raised.map(({ node }) => node).join(", ");
  return h(
    "li",
    { class: activated ? tone : "neutral" },
    icon(activated ? tone : "neutral"),
    h(
      "div",
      {},
      h("div", { class: "row" }, h("strong", {}, title), subjectOf(classified)),
      h("p", {}, nodeMessage(kind, withDisplayNames(message))),
      others.length > 0 && h("p", {}, t("Also: {alarms}", { alarms: others.join(t(", ")) })),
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

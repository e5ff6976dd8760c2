// May this client publish or subscribe here, and which rule decides?

import { operate, post } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { checkTopic, ifBadAddress } from "../../components/field-checks.js";
import { checkbox, field, form, input, select } from "../../components/form.js";
import { card, padded } from "../../components/layout.js";
import { notice } from "../../components/states.js";
import { entryTitle } from "./chain/types.js";
import { ruleText } from "./rule-editor.js";

/** @param {AccessDecision} decision */
function reason({ source, failed, subject_kind: kind, subject, rule_number: number }) {
  const values = { source: entryTitle(source), name: subject ?? "", n: number ?? 0 };
  if (failed) return t("The authorizer {source} did not answer, which denies.", values);
  if (source === "banned") return t("The client is banned, so it cannot connect.");
  if (source === "superuser") return t("The client is a superuser.");
  if (source === "default") return t("No rule applies, so the default decides.");
  if (kind === "username") return t("Rule {n} of the user {name} decides.", values);
  if (kind === "clientid") return t("Rule {n} of the client {name} decides.", values);
  if (kind === "all") return t("Rule {n} for all clients decides.", values);
  if (source === "client_info") return t("Rule {n} of those that came with the client's login decides.", values);
  return number
    ? t("Rule {n} of the authorizer {source} decides.", values)
    : t("The authorizer {source} decides.", values);
}

/** @param {AccessDecision} decision */
function decisionView(decision) {
  const { allowed, rule, from_session: isSession, username } = decision;
  return notice(
    allowed ? "good" : "bad",
    h("strong", {}, allowed ? t("Allowed") : t("Denied")),
    h("p", {}, reason(decision)),
    decision.error && h("p", {}, decision.error),
    rule && h("p", {}, ruleText(rule)),
    isSession &&
      h("small", {}, t("Checked with the client's session. Its user: {name}.", { name: username ?? t("None") })),
  );
}

/**
 * @param {{ query?: URLSearchParams, draft?: () => unknown }} options `draft` is an authorizer that is asked instead of
 *   the stored ones
 */
export function accessTest({ query, draft }) {
  const [clientid, topic] = ["clientid", "topic"].map((name) =>
    input({ class: "mono", required: true, value: query?.get(name), "data-path": name }),
  );
  const [username, peerhost] = [input({ class: "mono" }), input({ class: "mono", "data-path": "peerhost" })];
  const [action, qos] = [
    select({ publish: t("Publish"), subscribe: t("Subscribe") }, null),
    select({ 0: "0", 1: "1", 2: "2" }, null),
  ];
  const [retain, result] = [checkbox(t("Retain")), h("div", { role: "status" })];
  const clear = () => replace(result);
  const check = async () => {
    clear();
    checkTopic(topic.value, action.value === "subscribe");
    const client = {
      clientid: clientid.value,
      username: username.value || undefined,
      peerhost: peerhost.value.trim() || undefined,
    };
    const wish = { action: action.value, topic: topic.value, qos: Number(qos.value), retain: retain.control.checked };
    const request = { ...client, ...wish };
    /** @type {AccessDecision} */
    const decision = await (
      draft ? operate("access.check-draft", { draft: draft(), request }) : post("authorization/check", request)
    ).catch(ifBadAddress);
    const isPassedOn = draft && decision.source === "default" && !decision.failed;
    replace(
      result,
      isPassedOn ? notice("neutral", t("It has no rule for this request, and passes it on.")) : decisionView(decision),
    );
  };
  const fields = form(
    check,
    !draft &&
      h(
        "p",
        { class: "muted" },
        t("For a client that has a session, its id is enough. Otherwise describe it. Nothing is published."),
      ),
    h(
      "div",
      { class: "fields" },
      field(t("Client id"), clientid),
      field(t("User name"), username),
      field(t("IP address"), peerhost),
    ),
    h("div", { class: "fields" }, field(t("Operation"), action), field(t("Topic"), topic), field("QoS", qos)),
    h("div", { class: "row between" }, retain.element, h("button", { class: "primary" }, t("Check"))),
  );
  fields.addEventListener("input", clear);
  return { element: h("div", { class: "stack" }, fields, result), clear };
}

/** @param {Page} page */
export function accessCheck({ query }) {
  return card("", null, padded(accessTest({ query }).element));
}

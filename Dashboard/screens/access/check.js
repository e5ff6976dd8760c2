// May this client publish or subscribe here, and which rule decides?

import { post } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { checkbox, field, form, input, select } from "../../components/form.js";
import { card, padded } from "../../components/layout.js";
import { notice } from "../../components/states.js";
import { ruleText } from "./rule-editor.js";

/** @param {AccessDecision} decision */
function reason({ source, failed, subject_kind: kind, subject, rule_number: number }) {
  const values = { source, name: subject ?? "", n: number ?? 0 };
  if (failed) return t("The source {source} did not answer, which denies.", values);
  if (source === "banned") return t("The client is banned, so it cannot connect.");
  if (source === "superuser") return t("The client is a superuser.");
  if (source === "default") return t("No rule applies, so the default decides.");
  if (kind === "username") return t("Rule {n} of the user {name} decides.", values);
  if (kind === "clientid") return t("Rule {n} of the client {name} decides.", values);
  if (kind === "all") return t("Rule {n} for all clients decides.", values);
  if (source === "client_info") return t("Rule {n} of those that came with the client's login decides.", values);
  return number ? t("Rule {n} of the source {source} decides.", values) : t("The source {source} decides.", values);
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

/** @param {Page} page */
export function accessCheck({ query }) {
  const [clientid, topic] = ["clientid", "topic"].map((name) =>
    input({ class: "mono", required: true, value: query.get(name) }),
  );
  const [username, peerhost] = [input({ class: "mono" }), input({ class: "mono" })];
  const [action, qos] = [
    select({ publish: t("Publish"), subscribe: t("Subscribe") }, null),
    select({ 0: "0", 1: "1", 2: "2" }, null),
  ];
  const [retain, result] = [checkbox(t("Retain")), h("div", { role: "status" })];
  const check = async () => {
    replace(result);
    const client = {
      clientid: clientid.value,
      username: username.value || undefined,
      peerhost: peerhost.value.trim() || undefined,
    };
    const wish = { action: action.value, topic: topic.value, qos: Number(qos.value), retain: retain.control.checked };
    replace(result, decisionView(await post("authorization/check", { ...client, ...wish })));
  };
  const fields = form(
    check,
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
  fields.oninput = () => replace(result);
  return card("", null, padded(fields, result));
}

// One form that creates or changes a webhook, beside the request that it will send.

import { APIError, get, post, request, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { t } from "../core/i18n.js";
import { href, queryString } from "../core/router.js";
import { status } from "../core/status.js";
import { debounced } from "../core/tasks.js";
import { codeBlock, copy } from "../components/code.js";
import { confirm } from "../components/dialog.js";
import { button, field, form, guardedSave, input, onEdit } from "../components/form.js";
import { apiCommand, requestView, responseView } from "../components/http.js";
import { card, fold, padded, pageHeader } from "../components/layout.js";
import { whyNoRow } from "../components/preview.js";
import { emptyState, loadingState, messageOf, notice, toast } from "../components/states.js";
import { optionFields } from "./webhook/options.js";
import { triggerField } from "./webhook/trigger.js";

/** What the API adds to a webhook's definition. */
const DERIVED = ["id", "name", "origin", "status", "status_reason", "node_status", "revision"];

/**
 * In the one spelling that the form edits.
 * @param {Definition} stored
 */
function definitionOf({ parameters, topics, ...rest }) {
  const entries = Object.entries({ trigger: topics ?? "all", ...parameters, ...rest });
  return Object.fromEntries(entries.filter(([key]) => !DERIVED.includes(key)));
}

/** @param {string} url */
function proposedName(url) {
  const [, host = "", path = ""] = /^\w+:\/\/([^/?#]*)([^?#]*)/.exec(url) ?? [];
  const site = /^[\d.:[\]]+$/.test(host)
    ? ""
    : host
        .replace(/^.*@|:\d+$/g, "")
        .split(".")
        .slice(-2)[0];
  // A long segment may be a token.
  const word = path
    .split("/")
    .filter((segment) => /^[a-z][a-z_-]{0,23}$/i.test(segment))
    .pop();
  return (
    [site, word]
      .filter(Boolean)
      .join("-")
      .replace(/[^\w-]|^[_-]+|^x-/g, "") || "webhook"
  );
}

/**
 * @param {string} url
 * @param {Attempt} attempt
 */
function explanation(url, { status: code, outcome }) {
  if (outcome === "delivered") return null;
  if (code) {
    return outcome === "refused"
      ? t("With this answer, a row becomes a dead letter at once.")
      : t("With this answer, a row is retried.");
  }
  const host = /^\w+:\/\/([^/?#]*)/.exec(url)?.[1] ?? url;
  const values = { node: status.overview?.node ?? "", host };
  return /^(localhost|127\.|\[::1\]|0\.0\.0\.0)/.test(host)
    ? t("{node} got no answer from {host}. This address means the broker's own host.", values)
    : t("{node} got no answer from {host}. Check the address, and that the broker's host can reach it.", values);
}

/**
 * @param {string} name
 * @param {Definition} definition
 * @param {Preview} preview
 */
async function sendTest(name, definition, preview) {
  /** @type {{ response: Attempt }} */
  const { response } = await post("webhooks_test", {
    name: name || undefined,
    definition,
    row: preview.row ?? undefined,
  });
  const why = explanation(definition.url, response);
  return [h("h3", {}, t("Response")), responseView(response, true), why && notice("warning", why)];
}

/** @param {string} name */
function confirmDelete(name) {
  confirm({
    title: t("Delete {name}", { name }),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", {}, t("It stops on all nodes. History can bring it back.")),
    async action() {
      await request("DELETE", `webhooks/${encodeURIComponent(name)}`);
      location.hash = href("webhooks");
    },
  });
}

/** @param {Page} page */
export async function render({ root, id, signal }) {
  replace(root, loadingState());
  /** @type {[Definition | null, RuleEvent[]]} */
  const [stored, events] = await Promise.all([
    id ? get(`webhooks/${encodeURIComponent(id)}`, {}, signal) : null,
    get("rule_events", {}, signal),
  ]);
  const definition = stored ? definitionOf(stored) : { trigger: [], url: "" };
  const isEditable = !stored || stored.origin === "API";
  const name = input({ value: id, required: true, readonly: !!stored });
  const url = input({ class: "mono", value: definition.url, required: true, placeholder: "http://127.0.0.1:5000/" });
  url.oninput = () => {
    const isProposed = !stored && (!name.value || name.value === proposedName(definition.url));
    definition.url = url.value.trim();
    if (isProposed) name.value = proposedName(definition.url);
  };
  const [preview, response, exports] = [1, 2, 3].map(() => h("div", { class: "stack" }));
  const [method, path] = stored ? ["PUT", `webhooks/${encodeURIComponent(id)}`] : ["POST", "webhooks"];
  const body = () => ({ name: name.value.trim(), ...definition });
  const isComplete = () => !!definition.url && definition.trigger.length > 0;
  const loadPreview = (/** @type {AbortSignal} */ run) =>
    /** @type {Promise<Preview>} */ (
      post("preview", { kind: "webhook", name: body().name, definition, context: trigger.context() }, run)
    );

  const update = debounced(
    signal,
    async (run) => {
      if (!session.isAdministrator) return patch(preview, notice("neutral", t("Your role can only view.")));
      if (!isComplete()) {
        return patch(preview, emptyState("webhooks", t("The request appears here"), t("Enter a trigger and a URL.")));
      }
      const answer = await loadPreview(run);
      patch(
        preview,
        answer.problems.map((problem) => notice("bad", problem)),
        whyNoRow(answer),
        answer.unrendered.map(({ reason }) => notice("bad", reason)),
        answer.requests.map(requestView),
      );
      patch(exports, answer.yaml && codeBlock(answer.yaml), isEditable && codeBlock(apiCommand(method, path, body())));
    },
    (error) => patch(preview, notice("bad", messageOf(error))),
  );

  const test = async () => {
    if (!isComplete()) throw new Error(t("Enter a trigger and a URL."));
    replace(response, await sendTest(id, definition, await loadPreview(signal)));
  };
  const save = async () => {
    if (!isEditable) return copy((await loadPreview(signal)).yaml);
    if (!isComplete()) throw new Error(t("Enter a trigger and a URL."));
    const saved = await request(method, path + queryString({ revision: stored?.revision }), body()).catch((error) => {
      const isConflict = stored && error instanceof APIError && error.code === "CONFLICT";
      throw isConflict
        ? new Error(t("Someone else has changed this webhook. Note your changes, then reload the page."))
        : error;
    });
    location.hash = saved.enable ? href("deliveries", saved.name) : href("rules");
    toast("good", t("Saved."));
  };
  const trigger = triggerField(definition, events, update);
  const submit = h("button", { class: "primary" }, isEditable ? t("Save") : t("Copy as YAML"));
  const fields = form(
    save,
    trigger.element,
    field("URL", url),
    field(t("Name"), name),
    optionFields(definition, update),
    h(
      "div",
      { class: "row end" },
      session.isAdministrator && button(t("Send test"), test),
      isEditable ? guardedSave(submit, signal) : session.isAdministrator && submit,
    ),
  );
  onEdit(fields, update);
  replace(
    root,
    pageHeader(id || t("New webhook"), {
      parent: [t("Webhooks"), href("webhooks")],
      actions: stored && [
        h("a", { class: "button", href: href("deliveries", id) }, t("Deliveries")),
        isEditable && session.isAdministrator && button(t("Delete"), () => confirmDelete(id)),
      ],
    }),
    !isEditable &&
      notice(
        "neutral",
        t("This webhook is defined in {origin}, so it is read-only. You can try changes here and copy them as YAML.", {
          origin: stored?.origin,
        }),
      ),
    h(
      "div",
      { class: "columns" },
      card("", null, padded(fields)),
      card(
        t("Preview with an example message"),
        null,
        padded(
          h("div", { role: "status" }, response),
          preview,
          session.isAdministrator && fold(t("YAML and curl"), exports),
        ),
      ),
    ),
  );
  if (!stored) fields.querySelector("textarea")?.focus();
  update();
}

// One rule in the SQL playground: the statement on the left, an input and its result on the right.

import { APIError, get, post, request, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { number, time } from "../core/format.js";
import { t } from "../core/i18n.js";
import { href, queryString } from "../core/router.js";
import { debounced } from "../core/tasks.js";
import { codeBlock, copy } from "../components/code.js";
import { confirm } from "../components/dialog.js";
import { diffView } from "../components/diff.js";
import { button, field, guardedSave, input, onEdit } from "../components/form.js";
import { apiCommand } from "../components/http.js";
import { card, figure, fold, padded, pageHeader } from "../components/layout.js";
import { previewView } from "../components/preview.js";
import { sqlEditor } from "../components/sql-editor.js";
import { emptyState, liveRegion, loadingState, messageOf, notice, toast } from "../components/states.js";
import { actionsEditor } from "./rule/actions.js";
import { tryOnArchive } from "./rule/archive-trial.js";
import { completions } from "./rule/completions.js";
import { showHistory } from "./rule/history.js";
import { archivedSample, recentSample, sampleEditor } from "./rule/sample.js";
import { stateCard } from "./rule/state.js";

/** What the API adds to a rule's definition. */
const DERIVED = [
  "id",
  "from",
  "origin",
  "problems",
  "created_at",
  "last_modified_at",
  "metadata",
  "kind",
  "object_name",
  "sinks",
  "revision",
  "last_error",
  "metrics",
  "rate",
  "state_kind",
];

/** @param {Rule} rule */
function definitionOf(rule) {
  const isDefault = (/** @type {string} */ key, /** @type {unknown} */ value) =>
    value === "" || (key === "enable" && value === true) || (key === "name" && value === rule.id);
  return Object.fromEntries(
    Object.entries(rule).filter(([key, value]) => !DERIVED.includes(key) && !isDefault(key, value)),
  );
}

/**
 * A PUT keeps the members that it is not given.
 * @param {Definition} definition
 */
function replacing(definition) {
  return { ...definition, description: definition.description ?? "" };
}

/** @param {Definition} definition */
function asText({ sql, description, actions }) {
  return [description && `-- ${description}`, sql.trimEnd(), "", JSON.stringify(actions, null, 2)].join("\n").trim();
}

/** @param {Sample | null} sample */
function firstStatement(sample) {
  if (!sample) return 'SELECT\n  clientid,\n  payload.temp AS temp\nFROM "demo/+/temperature"\nWHERE payload.temp > 40';
  const isMessage = sample.event_type === "message.publish";
  const from = isMessage ? sample.topic : `$events/${String(sample.event_type).replace(".", "_")}`;
  return `SELECT *\nFROM "${String(from).replace(/[^/]*["\\][^/]*/g, "+")}"`;
}

/**
 * @param {Rule} rule
 * @param {AbortSignal} signal
 */
function counters(rule, signal) {
  const load = (/** @type {AbortSignal} */ run) => get(`rules/${encodeURIComponent(rule.id)}/metrics`, {}, run);
  return liveRegion(signal, load, ({ metrics }) =>
    h(
      "div",
      { class: "figures" },
      figure(t("Matched"), number(metrics.matched), { note: `${number(metrics["matched.rate"])}/s` }),
      figure(t("Passed"), number(metrics.passed)),
      figure(t("Filtered out"), number(metrics["failed.no_result"])),
      figure(t("Errors"), number(metrics["failed.exception"])),
    ),
  ).element;
}

/** @param {Rule} rule */
function notices({ origin, kind, problems, last_error: error }) {
  return [
    origin !== "API" &&
      notice(
        "neutral",
        t("This rule is defined in {origin}, so it is read-only. You can try changes here and copy them as YAML.", {
          origin,
        }),
      ),
    origin === "API" &&
      kind !== "rule" &&
      notice("neutral", t("This rule belongs to a webhook or an archive, so it is read-only here.")),
    problems.map((problem) => notice("bad", problem)),
    error &&
      notice(
        "warning",
        t("Last error, at {time}: {error}", { time: time(error.at), error: error.message || error.error }),
      ),
  ];
}

/** @param {string} id */
function reopen(id) {
  history.replaceState(null, "", href("rules", id));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/**
 * @param {Rule | null} rule
 * @param {string} id
 * @param {Definition} definition
 */
function confirmSave(rule, id, definition) {
  confirm({
    title: t("Save {name}", { name: id }),
    verb: t("Save"),
    content: diffView(rule ? asText(definitionOf(rule)) : "", asText(definition)),
    async action() {
      const path = `rules/${encodeURIComponent(id)}${queryString({ revision: rule?.revision })}`;
      const saving = rule ? request("PUT", path, replacing(definition)) : post("rules", { id, ...definition });
      await saving.catch((error) => {
        const isConflict = error instanceof APIError && error.code === "CONFLICT";
        throw isConflict
          ? new Error(t("Someone else has changed this rule. Copy your SQL, then reload the page."))
          : error;
      });
      reopen(id);
      toast("good", t("Saved."));
    },
  });
}

/** @param {Rule} rule */
function confirmDelete(rule) {
  confirm({
    title: t("Delete {name}", { name: rule.object_name }),
    verb: t("Delete"),
    isDestructive: true,
    content: h("p", {}, t("It stops on all nodes. History can bring it back.")),
    async action() {
      await request("DELETE", `rules/${encodeURIComponent(rule.id)}`);
      location.hash = href("rules");
    },
  });
}

/** @param {Page} page */
export async function render({ root, id, query, signal }) {
  replace(root, loadingState());
  const messageId = query.get("message");
  /** @type {[Rule | null, RuleEvent[], RuleFunction[], Sample | null]} */
  const [rule, events, functions, linked] = await Promise.all([
    id ? get(`rules/${encodeURIComponent(id)}`, {}, signal) : null,
    get("rule_events", {}, signal),
    get("rule_functions", {}, signal),
    messageId ? archivedSample(messageId, signal) : null,
  ]);
  const given = linked ?? (rule && session.isAdministrator ? await recentSample(rule.sql, signal) : null);
  const isEditable = !rule || (rule.origin === "API" && rule.kind === "rule");
  const name = input({ value: rule?.id ?? `rule-${Date.now().toString(36).slice(-5)}`, readonly: !!rule });
  const description = input({ value: rule?.description });
  const editor = sqlEditor(rule?.sql.trimEnd() ?? firstStatement(given), (prefix) =>
    completions(prefix, editor.value(), events, functions, sample.value()),
  );
  const actions = actionsEditor(rule?.kind === "rule" ? rule.actions : [], () => evaluate());
  const sample = sampleEditor({ events, given, signal, sql: editor.value, onChange: () => evaluate() });
  const [result, exports] = [
    h("div", { class: "stack", "aria-live": "polite" }, loadingState()),
    h("div", { class: "stack" }),
  ];
  const ruleId = () => name.value.trim();
  const definition = () => ({
    ...(rule && definitionOf(rule)),
    description: description.value || undefined,
    sql: editor.value(),
    actions: actions.value(),
  });
  const preview = (/** @type {AbortSignal} */ run) =>
    /** @type {Promise<Preview>} */ (
      post(
        "preview",
        { kind: "rule", name: ruleId(), definition: definition(), context: sample.value(), later: sample.later() },
        run,
      )
    );
  const evaluate = debounced(
    signal,
    async (run) => {
      if (!session.isAdministrator) {
        return patch(
          result,
          emptyState("rules", t("Your role can only view."), t("Only administrators can evaluate SQL.")),
        );
      }
      const answer = await preview(run);
      editor.setDiagnostics(answer.diagnostics);
      patch(result, previewView(answer));
      const call = rule
        ? apiCommand("PUT", `rules/${rule.id}`, replacing(definition()))
        : apiCommand("POST", "rules", { id: ruleId(), ...definition() });
      patch(exports, answer.yaml && codeBlock(answer.yaml), isEditable && codeBlock(call));
    },
    (error) => patch(result, notice("bad", messageOf(error))),
  );

  const copyYAML = async () => {
    const { yaml, diagnostics } = await preview(signal);
    if (diagnostics.some(({ severity }) => severity === "error"))
      throw new Error(t("Fix the errors in the SQL first."));
    await copy(yaml);
  };
  const save = button(t("Save"), () => confirmSave(rule, ruleId(), definition()), { class: "primary" });
  const left = h(
    "div",
    { class: "stack" },
    card(
      "SQL",
      session.isAdministrator &&
        button(t("Try on the last 1,000 archived messages"), () => tryOnArchive(editor.value(), rule), {
          class: "plain",
        }),
      editor.element,
    ),
    card(t("Actions"), actions.addButton, actions.element),
    card(
      "",
      null,
      padded(
        h("div", { class: "fields" }, field(t("Rule id"), name), field(t("Description"), description)),
        session.isAdministrator && fold(t("YAML and curl"), exports),
      ),
    ),
  );
  onEdit(left, evaluate);
  replace(
    root,
    pageHeader(rule?.object_name ?? t("New rule"), {
      parent: [t("Rules"), href("rules")],
      actions: [
        rule && button(t("History"), () => showHistory(rule.id, () => reopen(rule.id))),
        session.isAdministrator && [
          rule?.origin === "API" && button(t("Delete"), () => confirmDelete(rule)),
          button(t("Copy as YAML with test"), copyYAML),
        ],
        isEditable && guardedSave(save, signal),
      ],
    }),
    rule && [notices(rule), counters(rule, signal), rule.state_kind && stateCard(rule, signal)],
    h(
      "div",
      { class: "columns" },
      left,
      h("div", { class: "stack" }, sample.element, card(t("Result"), null, padded(result))),
    ),
  );
  evaluate();
}

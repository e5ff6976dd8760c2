// One rule in the SQL playground: the statement on the left, an input and its result on the right.

import { get, post, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { draftOf, handover } from "../core/drafts.js";
import { t } from "../core/i18n.js";
import { keyOf, loadForms, loadObject } from "../core/objects.js";
import { href, reopen } from "../core/router.js";
import { debounced } from "../core/tasks.js";
import { change, copyButtons, draftControls } from "../components/changes.js";
import { codeBlock, copy } from "../components/code.js";
import { diffView } from "../components/diff.js";
import { button, field, guardedSave, input, onEdit } from "../components/form.js";
import { apiCommand } from "../components/http.js";
import { card, fold, padded, pageHeader } from "../components/layout.js";
import { previewView } from "../components/preview.js";
import { bound } from "../components/schema-form.js";
import { sqlEditor } from "../components/sql-editor.js";
import { announce, emptyState, loadingState, messageOf, notice } from "../components/states.js";
import { deadLetterGroups } from "./action/dead-letters.js";
import { actionsEditor } from "./rule/actions.js";
import { tryOnArchive } from "./rule/archive-trial.js";
import { completions } from "./rule/completions.js";
import { ruleHealth } from "./rule/health.js";
import { showHelp } from "./rule/help.js";
import { showHistory } from "./rule/history.js";
import { archivedSample, recentSample, sampleEditor } from "./rule/sample.js";
import { stateCard } from "./rule/state.js";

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
 * The input that the URL names: an archived message, or the one that the topic explorer has handed over.
 * @param {URLSearchParams} query
 * @param {AbortSignal} signal
 * @returns {Promise<Sample | null>}
 */
async function linkedSample(query, signal) {
  const [id, topic] = [query.get("message"), query.get("topic")];
  if (id) return archivedSample(id, signal);
  if (!topic) return null;
  return handover.sample?.topic === topic ? handover.sample : { event_type: "message.publish", topic };
}

/**
 * @param {Rule} rule
 * @param {boolean} isEditable
 */
function savedControls({ id, state_kind: stateKind }, isEditable) {
  const key = keyOf("rule", id);
  const remove = () =>
    change({
      title: t("Delete {name}", { name: id }),
      verb: t("Delete"),
      isDestructive: true,
      edits: [{ verb: "delete", key }],
      content: h("p", {}, t("It stops on all nodes. History can bring back its settings.")),
      done: () => (location.hash = href("rules")),
    });
  return [
    button(t("History"), () => showHistory(id, () => reopen())),
    isEditable &&
      session.isAdministrator && [
        copyButtons(key, (name) => href("rules", name), !!stateKind),
        button(t("Delete"), remove),
      ],
  ];
}

/** @param {Page} page */
export async function render({ root, id, query, signal }) {
  replace(root, loadingState());
  /** @type {[Rule | null, StoredObject | null, RuleEvent[], RuleFunction[], Forms, Sample | null]} */
  const [rule, stored, events, functions, forms, linked] = await Promise.all([
    id ? get(`rules/${encodeURIComponent(id)}`, {}, signal) : null,
    id ? loadObject(keyOf("rule", id), signal) : null,
    get("rule_events", {}, signal),
    get("rule_functions", {}, signal),
    loadForms(signal),
    linkedSample(query, signal),
  ]);
  if (rule && rule.kind !== "rule") return reopen(href("actions", rule.id, { tab: "settings" }));
  const given = linked ?? (rule && session.isAdministrator ? await recentSample(rule.sql, signal) : null);
  const isEditable = !stored?.origin;
  const { metadata, ...written } = stored?.definition ?? { sql: firstStatement(given) };
  /** @type {Definition} */
  const saved = {
    ...written,
    sql: String(written.sql ?? rule?.sql).trimEnd(),
    actions: [written.actions ?? []].flat(),
  };
  const start = { name: rule?.id ?? `rule-${Date.now().toString(36).slice(-5)}`, definition: saved };
  const draft = draftOf(stored ?? { ...keyOf("rule", ""), id, definition: {} }, start, String(query));
  const { definition } = draft.value;
  const ruleId = () => draft.value.name ?? "";
  const editor = sqlEditor(definition.sql, (prefix) =>
    completions(prefix, editor.value(), events, functions, sample.value()),
  );
  const update = () => {
    definition.sql = editor.value();
    draft.keep();
    evaluate();
  };
  const actions = actionsEditor(definition.actions, { ruleId: rule?.id, forms, isEditable, onChange: update });
  const sample = sampleEditor({
    events,
    given,
    signal,
    sql: editor.value,
    onChange: () => evaluate(),
    hasSequence: true,
  });
  const [result, exports] = [
    h("div", { class: "stack", "aria-live": "polite" }, loadingState()),
    h("div", { class: "stack" }),
  ];
  const preview = (/** @type {AbortSignal} */ run) =>
    /** @type {Promise<Preview>} */ (
      post("preview", { kind: "rule", name: ruleId(), definition, context: sample.value(), later: sample.later() }, run)
    );
  const evaluate = debounced(
    signal,
    async (run) => {
      if (!session.isAdministrator)
        return patch(
          result,
          emptyState("rules", t("Your role can only view."), t("Only administrators can evaluate SQL.")),
        );
      const answer = await preview(run);
      editor.setDiagnostics(answer.diagnostics);
      patch(result, previewView(answer));
      // A PUT keeps the members that it is not given.
      const call = rule
        ? apiCommand("PUT", `rules/${rule.id}`, { description: "", ...definition })
        : apiCommand("POST", "rules", { id: ruleId(), ...definition });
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
  const save = () =>
    change({
      title: t("Save {name}", { name: ruleId() }),
      verb: t("Save"),
      edits: [
        {
          verb: rule ? "update" : "create",
          key: keyOf("rule", ruleId()),
          definition: { ...definition, metadata },
          base: draft.base,
        },
      ],
      content: diffView(rule ? asText(saved) : "", asText(definition)),
      done() {
        draft.discard();
        reopen(href("rules", ruleId()));
        announce(t("Saved."));
      },
    });
  const tools = [
    button(t("SQL help"), () => showHelp(events, functions), { class: "plain" }),
    session.isAdministrator &&
      button(t("Try on the last 1,000 archived messages"), () => tryOnArchive(editor.value(), rule), {
        class: "plain",
      }),
  ];
  const names = [
    field(t("Rule id"), bound(input({ readonly: !!rule }), draft.value, ["name"])),
    field(t("Description"), bound(input(), definition, ["description"])),
  ];
  const left = h(
    "div",
    { class: "stack" },
    card("SQL", tools, editor.element),
    card(t("Actions"), actions.addButton, actions.element),
    card(
      "",
      null,
      padded(h("div", { class: "fields" }, names), session.isAdministrator && fold(t("YAML and curl"), exports)),
    ),
  );
  onEdit(left, update);
  const { notice: restored, button: discard } = draftControls(draft);
  replace(
    root,
    pageHeader(rule?.id ?? t("New rule"), {
      parent: [t("Rules"), href("rules")],
      actions: [
        rule && savedControls(rule, isEditable),
        session.isAdministrator && [button(t("Copy as YAML with test"), copyYAML), discard],
        isEditable && guardedSave(button(t("Save"), save, { class: "primary" }), signal),
      ],
    }),
    restored,
    stored?.origin &&
      notice(
        "neutral",
        t("This rule is defined in {origin}, so it is read-only. You can try changes here and copy them as YAML.", {
          origin: stored.origin,
        }),
      ),
    rule && [
      ruleHealth(rule, signal),
      deadLetterGroups(signal, `rule:${rule.id}`),
      rule.state_kind && stateCard(rule, signal),
    ],
    h(
      "div",
      { class: "columns" },
      left,
      h("div", { class: "stack" }, sample.element, card(t("Result"), null, padded(result))),
    ),
  );
  evaluate();
}

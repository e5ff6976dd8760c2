// One rule in the SQL playground: the statement on the left, an input and its result on the right.

import { get, post, session } from "../core/api.js";
import { h, patch, replace } from "../core/dom.js";
import { draftOf, handover } from "../core/drafts.js";
import { t } from "../core/i18n.js";
import { keyOf, loadForms, loadObject } from "../core/objects.js";
import { href, reopen } from "../core/router.js";
import { latestRuleVersion } from "../core/status.js";
import { debounced } from "../core/tasks.js";
import { change, checkEdits, copyButtons, draftControls } from "../components/changes.js";
import { copy } from "../components/code.js";
import { exportsFold } from "../components/exports.js";
import { button, field, guardedSave, input, onEdit } from "../components/form.js";
import { apiCommand } from "../components/http.js";
import { card, padded, pageHeader } from "../components/layout.js";
import { previewView } from "../components/preview.js";
import { problemReporter } from "../components/problems.js";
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
import { optionsCard } from "./rule/options.js";
import { reviewOf } from "./rule/review.js";
import { archivedSample, recentSample, sampleEditor } from "./rule/sample.js";
import { stateCard } from "./rule/state.js";
import { versionField } from "./rule/version.js";

/**
 * @param {Sample | null} sample
 * @param {string | null} topic the URL's
 */
function firstStatement(sample, topic) {
  if (!sample && topic) return `SELECT *\nFROM ${JSON.stringify(topic)}`;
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
  // For a source, the input is its event's example.
  if (!topic || topic.startsWith("$bridges/")) return null;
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

/**
 * @param {Edit} edit
 * @param {AbortSignal} signal
 * @returns {Promise<FieldProblem[]>}
 */
async function problemsOf(edit, signal) {
  if (!session.isAdministrator) return [];
  const { problems } = await checkEdits([edit], signal);
  // The editor lists the statement's own errors.
  return problems.map((each) => ({ ...each, isShown: each.path[0] === "sql" && each.code.startsWith("SQL") }));
}

/**
 * The API call that saves a rule. A PUT keeps the members that it is not given, and removes those that are null.
 * @param {string} id
 * @param {Definition | null} saved null for a new rule
 * @param {Definition} definition
 */
function commandFor(id, saved, definition) {
  const body = { ...definition, metadata: undefined };
  if (!saved) return apiCommand("POST", "rules", { id, ...body });
  const removed = Object.fromEntries(Object.keys(saved).map((key) => [key, null]));
  return apiCommand("PUT", `rules/${id}`, { ...removed, ...body });
}

/** @param {Page} page */
export async function render({ root, id, query, signal }) {
  replace(root, loadingState());
  /** @type {[Rule | null, StoredObject | null, RuleEvent[], RuleFunction[], Forms, Sample | null, number]} */
  const [rule, stored, events, functions, forms, linked, latest] = await Promise.all([
    id ? get(`rules/${encodeURIComponent(id)}`, {}, signal) : null,
    id ? loadObject(keyOf("rule", id), signal) : null,
    get("rule_events", {}, signal),
    get("rule_functions", {}, signal),
    loadForms(signal),
    linkedSample(query, signal),
    latestRuleVersion(signal),
  ]);
  if (rule && rule.kind !== "rule") return reopen(href("actions", rule.id, { tab: "settings" }));
  const given = linked ?? (rule && session.isAdministrator ? await recentSample(rule.sql, signal) : null);
  const isEditable = !stored?.origin;
  const { metadata, ...written } = stored?.definition ?? { sql: firstStatement(given, query.get("topic")) };
  /** @type {Definition} */
  const saved = {
    ...written,
    version: stored ? (stored.version ?? 1) : latest,
    sql: String(written.sql ?? rule?.sql).trimEnd(),
    actions: [written.actions ?? []].flat(),
  };
  const start = { name: rule?.id ?? `rule-${Date.now().toString(36).slice(-5)}`, definition: saved };
  const draft = draftOf(stored ?? { ...keyOf("rule", ""), id, definition: {} }, start, String(query));
  const { definition } = draft.value;
  const ruleId = () => draft.value.name ?? "";
  const editor = sqlEditor(
    definition.sql,
    () => definition.version,
    (prefix) => completions(prefix, { sql: editor.value(), version: definition.version }, events, functions, sample.value()),
  );
  const update = () => {
    if (!given && definition.sql !== editor.value()) sample.follow();
    definition.sql = editor.value();
    draft.keep();
    problems.recheck();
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
  const result = h("div", { class: "stack", "aria-live": "polite" }, loadingState());
  /** @returns {Edit} */
  const edit = () => ({
    verb: rule ? "update" : "create",
    key: keyOf("rule", ruleId()),
    definition: { ...definition, metadata },
    base: draft.base,
  });
  const exports = exportsFold(edit, isEditable && ((masked) => commandFor(ruleId(), rule && saved, masked)), signal);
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
      exports.update(answer.yaml);
    },
    (error) => patch(result, notice("bad", messageOf(error))),
  );

  const copyYAML = async () => {
    const { yaml, diagnostics } = await preview(signal);
    if (diagnostics.some(({ severity }) => severity === "error"))
      throw new Error(t("Fix the errors in the SQL first."));
    await copy(yaml);
  };
  // A file's rule may refer to variables and files, which a draft may not.
  const copyChecked = () => (isEditable ? problems.attempt(copyYAML) : copyYAML());
  const save = async () =>
    change({
      title: t("Save {name}", { name: ruleId() }),
      verb: t("Save"),
      edits: [edit()],
      content: await reviewOf(rule && saved, edit()),
      done() {
        draft.discard();
        reopen(href("rules", ruleId()));
        announce(t("Saved."));
      },
    });
  const tools = [
    button(t("SQL help"), () => showHelp(events, functions), { class: "plain" }),
    session.isAdministrator &&
      button(t("Try on the last 1,000 archived messages"), () => tryOnArchive(definition, rule), {
        class: "plain",
      }),
  ];
  const names = [
    field(t("Rule id"), bound(input({ readonly: !!rule, required: true }), draft.value, ["name"])),
    field(t("Description"), bound(input(), definition, ["description"])),
    versionField(definition),
  ];
  const left = h(
    "div",
    { class: "stack" },
    card("", null, padded(h("div", { class: "fields rule-names" }, names))),
    card("SQL", tools, editor.element),
    card(t("Actions"), actions.addButton, actions.element),
    optionsCard(forms.rule, definition),
    exports.element,
  );
  const problems = problemReporter(left, { check: (run) => problemsOf(edit(), run), signal });
  problems.element.className = "page-problems";
  onEdit(left, update);
  const { notice: restored, button: discard } = draftControls(draft);
  replace(
    root,
    problems.element,
    pageHeader(rule?.id ?? t("New rule"), {
      parent: [t("Rules"), href("rules")],
      summary: rule && t("Version {n}", { n: saved.version }),
      actions: rule && savedControls(rule, isEditable),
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
    (isEditable || session.isAdministrator) &&
      h(
        "div",
        { class: "row end save-bar" },
        session.isAdministrator && [button(t("Copy as YAML with test"), copyChecked), discard],
        isEditable && guardedSave(button(t("Save"), () => problems.attempt(save), { class: "primary" }), signal),
      ),
  );
  evaluate();
}

// The playground's input: typed, an event's example, the next live message, or an archived one.

import { followMessages, post, session } from "../../core/api.js";
import { h, replace } from "../../core/dom.js";
import { indentJSON } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { latestOnly } from "../../core/tasks.js";
import { exampleTopic } from "../../core/topics.js";
import { openDialog } from "../../components/dialog.js";
import { button, field, input, onEdit, select, textArea } from "../../components/form.js";
import { card, padded } from "../../components/layout.js";
import { timeLabel } from "../../components/links.js";
import { payloadBytes, payloadPreview } from "../../components/payload.js";
import { emptyState, notice } from "../../components/states.js";
import { table } from "../../components/table.js";
import { sequenceEditor } from "./sequence.js";
import { eventsOf, firstFilter } from "./statement.js";

const MESSAGE = "message.publish";

/**
 * @param {WithPayload} message
 * @returns {Sample}
 */
function payloadColumn(message) {
  const { payload, payload_encoding: encoding, payload_decoded: decoded } = message;
  if (encoding === "base64") return { payload_base64: payload };
  if (!decoded) return { payload };
  // The bytes of a typed payload may happen to be UTF-8.
  return { payload_base64: btoa(Array.from(payloadBytes(message), (byte) => String.fromCharCode(byte)).join("")) };
}

/**
 * The names that an archived Sparkplug message's aliases had.
 * @param {LiveMessage | ArchiveRow} message
 * @returns {Sample}
 */
function aliasColumn(message) {
  const detail = ("detail" in message && message.detail) || "";
  const names = indentJSON(detail)?.startsWith("{") && JSON.parse(detail).sparkplug_metrics;
  return Array.isArray(names) ? { sparkplug_metrics: names } : {};
}

/**
 * @param {LiveMessage | ArchiveRow} message
 * @returns {Sample}
 */
export function sampleOf(message) {
  const { topic, qos } = message;
  const username = "username" in message && message.username;
  return {
    event_type: MESSAGE,
    topic,
    qos,
    clientid: message.clientid,
    username: username || undefined,
    ...payloadColumn(message),
    ...aliasColumn(message),
  };
}

/**
 * @param {string} id
 * @param {AbortSignal} signal
 */
export async function archivedSample(id, signal) {
  /** @type {ArchivePage} */
  const { data } = await post("archive/query", { id, events: [MESSAGE], limit: 1, decode: true }, signal);
  if (!data.length) throw new Error(t("The message is not in the archive."));
  return sampleOf(data[0]);
}

/**
 * A real message says more about a saved rule than an invented one.
 * @param {string} sql
 * @param {AbortSignal} signal
 */
export async function recentSample(sql, signal) {
  const topic = firstFilter(sql);
  if (!topic) return null;
  /** @type {ArchivePage} */
  const { data } = await post(
    "archive/query",
    { topic, events: [MESSAGE], since: "1h", order: "newest", limit: 1, decode: true },
    signal,
  );
  return data.length ? sampleOf(data[0]) : null;
}

/**
 * @param {string | undefined} filter
 * @param {(sample: Sample) => void} use
 */
async function pickFromArchive(filter, use) {
  /** @type {ArchivePage} */
  const { data } = await post("archive/query", {
    topic: filter,
    events: [MESSAGE],
    distinct: true,
    order: "newest",
    limit: 30,
    decode: true,
  });
  const pick = (/** @type {ArchiveRow} */ row) => () => {
    dialog.close();
    use(sampleOf(row));
  };
  const dialog = openDialog(
    t("From the archive"),
    data.length
      ? table(t("Messages"), data, [
          [t("Time"), (row) => timeLabel(row.timestamp)],
          [t("Topic"), (row) => h("span", { class: "clip mono" }, row.topic)],
          [t("Payload"), (row) => h("span", { class: "clip mono muted" }, payloadPreview(row, 200)), "fill wide"],
          [t("Operations"), (row) => button(t("Use"), pick(row), { class: "plain" }), "actions"],
        ])
      : emptyState("messages", t("No archived message matches"), filter ?? ""),
    "drawer",
  );
}

/**
 * Fields for a message. The sample's other columns stay as they are.
 * @param {Sample} sample
 */
function messageFields(sample) {
  const key = "payload_base64" in sample ? "payload_base64" : "payload";
  const bound = (/** @type {HTMLInputElement | HTMLTextAreaElement} */ control, /** @type {string} */ column) => {
    control.value = String(sample[column] ?? "");
    control.oninput = () => Object.assign(sample, { [column]: control.value || (column === key ? "" : undefined) });
    return control;
  };
  return [
    h(
      "div",
      { class: "fields" },
      field(t("Topic"), bound(input({ class: "mono", placeholder: t("Any that matches") }), "topic")),
      field(t("Client id"), bound(input({ class: "mono" }), "clientid")),
    ),
    field(key === "payload" ? t("Payload") : t("Payload (base64)"), bound(textArea("", { rows: 4 }), key)),
  ];
}

/** @param {Sample} sample */
function eventFields(sample) {
  const { event_type: event, ...columns } = sample;
  const text = textArea(JSON.stringify(columns, null, 2), { rows: 10 });
  const problem = h("div");
  text.oninput = () => {
    const parsed = indentJSON(text.value)?.startsWith("{") && JSON.parse(text.value);
    replace(problem, !parsed && notice("warning", t("This is not a JSON object, so the previous input is used.")));
    if (!parsed) return;
    for (const column of Object.keys(sample)) delete sample[column];
    Object.assign(sample, parsed, { event_type: event });
  };
  return [field(t("Columns"), text), problem];
}

/**
 * @param {object} options
 * @param {RuleEvent[]} options.events
 * @param {Sample | null} options.given
 * @param {() => string} options.sql
 * @param {() => void} options.onChange
 * @param {AbortSignal} options.signal
 * @param {boolean} options.hasSequence whether later messages can be added
 */
export function sampleEditor({ events, given, sql, onChange, signal, hasSequence }) {
  const example = (/** @type {string} */ name) =>
    name === MESSAGE
      ? { event_type: name, clientid: "device-1", payload: '{"temp": 41.5}' }
      : { ...events.find(({ event }) => event === name)?.example, event_type: name };
  /** @type {Sample} */
  let sample = given ?? example(eventsOf(sql(), events)[0]?.event ?? MESSAGE);
  const [fields, waiting] = [h("div", { class: "stack" }), h("div")];
  const kind = select(
    events.map(({ event }) => [event, event]),
    null,
    { onchange: () => use(example(kind.value)) },
  );
  const nextWait = latestOnly(signal);

  function draw() {
    kind.value = String(sample.event_type);
    replace(fields, sample.event_type === MESSAGE ? messageFields(sample) : eventFields(sample));
  }

  /** @param {Sample} next */
  function use(next) {
    sample = next;
    draw();
    onChange();
  }

  async function awaitMessage() {
    const filter = firstFilter(sql());
    if (!filter) throw new Error(t("FROM names no topic filter."));
    replace(
      waiting,
      notice(
        "neutral",
        h(
          "div",
          { class: "row between" },
          t("Waiting for a message on {filter}, such as {topic}…", { filter, topic: exampleTopic(filter) }),
          button(t("Cancel"), nextWait, { class: "plain" }),
        ),
      ),
    );
    try {
      for await (const { messages } of followMessages(filter, nextWait()))
        if (messages.length) return use(sampleOf(messages[0]));
    } finally {
      replace(waiting);
    }
  }

  draw();
  onEdit(fields, onChange);
  const pickers = session.isAdministrator && [
    button(t("Next live message"), awaitMessage, { class: "plain" }),
    button(t("From the archive"), () => pickFromArchive(firstFilter(sql()), use), { class: "plain" }),
  ];
  const sequence = sequenceEditor(() => sample, onChange);
  return {
    element: card(
      t("Input"),
      pickers,
      padded(waiting, field(t("Event"), kind), fields, hasSequence && sequence.element),
    ),
    value: () => sample,
    later: sequence.value,
    /** Takes another example if the statement no longer listens to the input's event. */
    follow() {
      const wanted = eventsOf(sql(), events).map(({ event }) => event);
      if (!wanted.length || wanted.includes(String(sample.event_type))) return;
      sample = example(wanted[0]);
      draw();
    },
  };
}

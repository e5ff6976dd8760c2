// Payloads. The JSON of a typed topic stays text, since parsing would round its 64-bit integers.

import { h, replace } from "../core/dom.js";
import { bytes, indentJSON } from "../core/format.js";
import { t } from "../core/i18n.js";
import { highlightedJSON, MAX_SHOWN_BYTES, preformatted } from "./code.js";
import { choice } from "./form.js";
import { badge, notice } from "./states.js";

/** @type {Record<string, string>} */
const FORMATS = { protobuf: "Protobuf", sparkplug: "Sparkplug B", cbor: "CBOR", msgpack: "MessagePack" };

/** @param {DecodedPayload} decoded */
function formatOf({ format }) {
  return FORMATS[format] ?? format;
}

/** @param {WithPayload} message */
export function payloadBytes({ payload = "", payload_encoding: encoding }) {
  return encoding === "base64"
    ? Uint8Array.from(atob(payload), (byte) => byte.charCodeAt(0))
    : new TextEncoder().encode(payload);
}

/**
 * Copies the beginning of a text. A slice would keep all of it in memory.
 * @param {string} text
 * @param {number} length
 */
function beginning(text, length) {
  return text.length > length ? structuredClone(text.slice(0, length)) : text;
}

/**
 * A copy with only so many characters of the payload, and of its decoded form.
 * @template {LiveMessage} Message
 * @param {Message} message
 * @param {number} length
 * @returns {Message}
 */
export function withShortPayload(message, length) {
  const { payload, payload_decoded: decoded } = message;
  const json = decoded?.json ?? "";
  const short = decoded && json.length > length ? { ...decoded, json: beginning(json, length), truncated: true } : decoded;
  return { ...message, payload: beginning(payload, length), payload_decoded: short };
}

/**
 * One line for a list.
 * @param {WithPayload} message
 * @param {number} length
 */
export function payloadPreview({ payload = "", payload_encoding: encoding, payload_decoded: decoded }, length) {
  if (decoded?.redacted && !payload) return t("Withheld by redaction");
  if (decoded?.error) return t("Not decoded as {format}", { format: formatOf(decoded) });
  if (!decoded && encoding === "base64") return t("Binary payload");
  const text = decoded?.json ?? payload;
  const mark = decoded?.redacted ? `(${t("Redacted")}) ` : "";
  return mark + (text.length > length ? `${text.slice(0, length)}…` : text);
}

/**
 * The format of a typed payload, and what its JSON does not show.
 * @param {DecodedPayload} decoded
 */
export function decodingNotes(decoded) {
  const { declaration, message, error, truncated, base64, redacted } = decoded;
  const facts = [
    message,
    t("Declared by {name}", { name: declaration }),
    base64 && t("Byte strings are shown as Base64."),
    truncated && t("Only the beginning is shown."),
  ];
  return [
    h(
      "div",
      { class: "row" },
      badge("neutral", formatOf(decoded)),
      redacted && badge("warning", t("Redacted")),
      h("small", { class: "muted wrap" }, facts.filter(Boolean).join(" · ")),
    ),
    error && notice("warning", `${t("Not decoded as {format}", { format: formatOf(decoded) })}: ${error}`),
  ];
}

/** @param {Uint8Array} data */
function hexDump(data) {
  const lines = [];
  for (let offset = 0; offset < data.length; offset += 16) {
    const line = [...data.subarray(offset, offset + 16)];
    const digits = line.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const text = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${offset.toString(16).padStart(6, "0")}  ${digits.padEnd(47)}  ${text}`);
  }
  return lines.join("\n");
}

/**
 * A payload decoded, or as JSON, text or hex.
 * @param {WithPayload} message
 */
export function payloadViewer(message) {
  const decoded = message.payload_decoded;
  const isBinary = message.payload_encoding === "base64" || !!decoded;
  const data = payloadBytes(message);
  const shown = data.subarray(0, MAX_SHOWN_BYTES);
  const text = new TextDecoder().decode(shown);
  const json = decoded?.json ?? (!isBinary && indentJSON(text) !== null ? text : "");
  const output = preformatted("");
  const show = (/** @type {string} */ view) => {
    output.classList.toggle("hex", view === "hex");
    replace(output, view === "hex" ? hexDump(shown) : view === "json" ? highlightedJSON(json) : text);
  };
  const first = json ? "json" : isBinary ? "hex" : "text";
  show(first);
  const size = bytes(data.length);
  const views = { ...(json !== "" && { json: decoded ? t("Decoded") : "JSON" }), text: t("Text"), hex: "Hex" };
  return h(
    "div",
    { class: "stack tight" },
    decoded && decodingNotes(decoded),
    h(
      "div",
      { class: "row between" },
      choice(t("View"), views, first, show),
      h(
        "small",
        { class: "muted" },
        shown.length < data.length ? t("Truncated: {shown} of {size}", { shown: bytes(shown.length), size }) : size,
      ),
    ),
    output,
  );
}

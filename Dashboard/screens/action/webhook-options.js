// The folded parts of the webhook form. A field writes its key only when the user changes it.

import { h, replace } from "../../core/dom.js";
import { indentJSON } from "../../core/format.js";
import { t } from "../../core/i18n.js";
import { codeBlock } from "../../components/code.js";
import { button, field, input, select, textArea } from "../../components/form.js";
import { fold } from "../../components/layout.js";
import { notice } from "../../components/states.js";

const RECEIVER = `# pip install flask standardwebhooks
import os

from flask import Flask, request
from standardwebhooks import Webhook, WebhookVerificationError

app = Flask(__name__)
webhook = Webhook(os.environ["WEBHOOK_SECRET"])


@app.post("/", defaults={"path": ""})
@app.post("/<path:path>")
def receive(path):
    try:
        row = webhook.verify(request.get_data(), dict(request.headers))
    except WebhookVerificationError:
        return "bad signature", 401
    print(row, flush=True)
    return "", 204`;

/**
 * Sets or removes a key such as `retry.max`, and removes a parent that becomes empty.
 * @param {Definition} definition
 * @param {string} path
 * @param {unknown} value
 */
function write(definition, path, value) {
  const [key, ...rest] = path.split(".");
  let result = value;
  if (rest.length) {
    const parent = { ...definition[key] };
    write(parent, rest.join("."), value);
    result = Object.keys(parent).length ? parent : "";
  }
  if (result === "") delete definition[key];
  else definition[key] = result;
}

/** @typedef {{ read: (value: any) => string, write: (text: string) => unknown }} Codec */

/** @type {Record<string, Codec>} */
export const CODECS = {
  text: { read: String, write: (text) => text.trim() },
  count: { read: String, write: (text) => (/^\d+$/.test(text) ? Number(text) : text) },
  headers: {
    read: (headers) =>
      Object.entries(headers)
        .map(([name, value]) => `${name}: ${value}`)
        .join("\n"),
    write: (text) =>
      text.trim() &&
      Object.fromEntries(
        text
          .split("\n")
          .filter((line) => line.trim())
          .map((line) => {
            const [name, ...value] = line.split(":");
            return [name.trim(), value.join(":").trim()];
          }),
      ),
  },
  // As a mapping, the values are escaped and keep their types.
  body: {
    read: (body) => (typeof body === "string" ? body : JSON.stringify(body, null, 2)),
    write: (text) => (/^[{[]/.test(indentJSON(text) ?? "") && !/\d{16}/.test(text) ? JSON.parse(text) : text),
  },
};

/**
 * @param {Definition} definition
 * @param {() => void} onChange
 */
function signing(definition, onChange) {
  const element = h("div", { class: "stack" });
  const change = (/** @type {string} */ secret) => {
    write(definition, "sign", secret && { ...definition.sign, secret });
    draw(secret);
    onChange();
  };
  const generate = () => change(`whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(32))))}`);
  const draw = (secret = "") =>
    replace(
      element,
      h(
        "p",
        { class: "muted" },
        definition.sign
          ? t("Requests are signed.")
          : t("A signature proves to the receiver that a request comes from this broker."),
      ),
      secret && [
        notice("warning", t("Copy the secret. After saving, it is not shown again.")),
        codeBlock(`export WEBHOOK_SECRET='${secret}'`),
        codeBlock(RECEIVER),
      ],
      h(
        "div",
        { class: "row" },
        button(t("Generate a secret"), generate),
        definition.sign && button(t("Stop signing"), () => change("")),
      ),
    );
  draw();
  return element;
}

/**
 * @param {Definition} definition
 * @param {() => void} onChange for changes that raise no input event
 */
export function optionFields(definition, onChange) {
  /**
   * @template {import("../../components/form.js").Control} Control
   * @param {Control} control
   * @param {string} path
   */
  function bound(control, path, codec = CODECS.text) {
    const value = path.split(".").reduce((parent, key) => parent?.[key], definition);
    if (value != null) control.value = codec.read(value);
    control.oninput = () => {
      write(definition, path, codec.write(control.value));
      summarize();
    };
    return control;
  }
  const summary = h("p", { class: "muted" });
  const summarize = () =>
    replace(
      summary,
      t("A row waits on disk for up to {age}, is retried, then becomes a dead letter.", {
        age: definition.buffer?.max_age ?? "24h",
      }),
    );
  const short = (/** @type {string} */ placeholder) => input({ class: "mono", placeholder });
  const methods = ["post", "put", "patch", "get", "delete"];
  const method = select(
    methods.map((name) => [name, name.toUpperCase()]),
    "post",
  );
  summarize();
  return [
    h(
      "div",
      { class: "folds" },
      fold(
        t("Condition"),
        field(t("Send only when"), bound(short("payload.temp > 40"), "when"), t("An SQL condition, as after WHERE.")),
      ),
      fold(
        t("Method, headers and body"),
        field(t("Method"), bound(method, "method", { ...CODECS.text, read: (name) => name.toLowerCase() })),
        field(
          t("Headers"),
          bound(textArea("", { rows: 2, placeholder: "x-site: plant-1" }), "headers", CODECS.headers),
        ),
        field(
          t("Body"),
          bound(
            textArea("", { placeholder: '{"device": "${clientid}", "temp": "${payload.temp}"}' }),
            "body",
            CODECS.body,
          ),
          t("Leave it empty to send the whole event as JSON."),
        ),
      ),
      fold(t("Signing"), signing(definition, onChange)),
      fold(
        t("Batching"),
        h(
          "div",
          { class: "fields" },
          field(t("Rows per request"), bound(short("1"), "batch.max_messages", CODECS.count)),
          field(t("Wait for more rows"), bound(short("0ms"), "batch.max_wait")),
        ),
      ),
      fold(
        t("Retry"),
        h(
          "div",
          { class: "fields" },
          field(t("Maximum attempts"), bound(short("unlimited"), "retry.max_attempts", CODECS.count)),
          field(t("Maximum age"), bound(short("24h"), "buffer.max_age")),
        ),
      ),
    ),
    summary,
  ];
}

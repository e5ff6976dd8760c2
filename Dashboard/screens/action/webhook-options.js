// The folded parts of the webhook form. A field writes its key only when the user changes it.

import { h, replace } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { write } from "../../core/objects.js";
import { codeBlock } from "../../components/code.js";
import { button, field, input, select, textArea } from "../../components/form.js";
import { fold } from "../../components/layout.js";
import { CODECS } from "../../components/key-controls.js";
import { bound, foldedFields, locate } from "../../components/schema-form.js";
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

/** The keys that have their own fields in the webhook form. */
const OWN_KEYS =
  "url method headers body enable batch.max_messages batch.max_wait retry.max_attempts buffer.max_age".split(" ");

/** The signing schemes whose secret the service issues. It is entered under "All options". */
const ROBOT_SCHEMES = ["dingtalk", "feishu"];

/**
 * @param {Definition} definition
 * @param {() => void} onChange
 */
function signing(definition, onChange) {
  const element = h("div", { class: "stack" });
  const change = (/** @type {string} */ secret) => {
    write(definition, ["sign"], secret && { ...definition.sign, secret });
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
        !ROBOT_SCHEMES.includes(definition.sign?.scheme) && button(t("Generate a secret"), generate),
        definition.sign && button(t("Stop signing"), () => change("")),
      ),
    );
  draw();
  return element;
}

/**
 * @param {Definition} definition
 * @param {FormKey[]} keys
 * @param {() => void} onChange for changes that raise no input event
 */
export function optionFields(definition, keys, onChange) {
  const bind = (
    /** @type {import("../../components/form.js").Control} */ control,
    /** @type {string} */ path,
    codec = CODECS.text,
  ) => bound(control, definition, path.includes(".") ? path.split(".") : locate(definition, [], { name: path }), codec);
  const summary = h("p", { class: "muted" });
  const summarize = () => {
    const age = definition.buffer?.max_age ?? (definition.reply ? "1h" : "infinity");
    replace(
      summary,
      age === "infinity"
        ? t("A row is queued on disk and retried until it is delivered. It becomes a dead letter if the receiver refuses it.")
        : t("A row is queued on disk and retried for up to {age}. It becomes a dead letter after that, or if the receiver refuses it.", { age }),
    );
  };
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
      { class: "folds", oninput: summarize },
      fold(
        t("Condition"),
        field(t("Send only when"), bind(short("payload.temp > 40"), "when"), t("An SQL condition, as after WHERE.")),
      ),
      fold(
        t("Method, headers and body"),
        field(t("Method"), bind(method, "method", { ...CODECS.text, read: (name) => name.toLowerCase() })),
        field(t("Headers"), bind(textArea("", { rows: 2, placeholder: "x-site: plant-1" }), "headers", CODECS.map)),
        field(
          t("Body"),
          bind(
            textArea("", { placeholder: '{"device": "${clientid}", "temp": "${payload.temp}"}' }),
            "body",
            CODECS.any,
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
          field(t("Rows per request"), bind(short("1"), "batch.max_messages", CODECS.number)),
          field(t("Wait for more rows"), bind(short("0ms"), "batch.max_wait")),
        ),
      ),
      fold(
        t("Retry"),
        h(
          "div",
          { class: "fields" },
          field(t("Maximum attempts"), bind(short("unlimited"), "retry.max_attempts", CODECS.number)),
          field(t("Maximum age"), bind(short("infinity"), "buffer.max_age")),
        ),
      ),
      fold(t("All options"), foldedFields(keys, definition, OWN_KEYS)),
    ),
    summary,
  ];
}

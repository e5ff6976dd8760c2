// Errors that a form shows beside the control whose `data-path` they name.

import { APIError } from "../core/api.js";
import { t } from "../core/i18n.js";

const MAX_NAME_BYTES = 128;

/**
 * @param {string} path
 * @param {string} message in the user's language
 */
export function fieldError(path, message) {
  return Object.assign(new Error(message), { problems: [{ path: [path], code: "", message }] });
}

/**
 * For `catch`: turns "already exists" into an error of a field.
 * @param {string} path
 * @param {string} message
 * @returns {(error: unknown) => never}
 */
export function ifTaken(path, message) {
  return (error) => {
    throw error instanceof APIError && error.code === "ALREADY_EXISTS" ? fieldError(path, message) : error;
  };
}

/**
 * The name of a dashboard user or an API key.
 * @param {string} name
 */
export function checkAccountName(name) {
  if (/^[\p{L}\p{M}\p{N}_.@-]+$/u.test(name) && new TextEncoder().encode(name).length <= MAX_NAME_BYTES) return;
  throw fieldError("name", t("Use only letters, digits and - _ . @, and at most {n} bytes.", { n: MAX_NAME_BYTES }));
}

/**
 * @param {string} topic
 * @param {boolean} [isFilter]
 */
export function checkTopic(topic, isFilter = false) {
  if (!isFilter && /[+#]/.test(topic)) throw fieldError("topic", t("A topic to publish to cannot contain + or #."));
  const isValid = (/** @type {string} */ level, /** @type {number} */ index, /** @type {string[]} */ levels) =>
    !/[+#]/.test(level) || level === "+" || (level === "#" && index === levels.length - 1);
  if (!topic.split("/").every(isValid))
    throw fieldError("topic", t("+ must be a whole level, and # must be the whole last level."));
}

/**
 * For `catch`: puts the node's refusal of an IP address beside its field.
 * @param {unknown} error
 * @returns {never}
 */
export function ifBadAddress(error) {
  const isMeant = error instanceof APIError && error.message.startsWith("peerhost ");
  throw isMeant ? fieldError("peerhost", t("Enter an IP address, such as 192.0.2.7.")) : error;
}

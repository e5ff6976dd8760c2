// Requests to the REST API. URLs are relative, so that the dashboard works below a proxy's sub-path.

import { t } from "./i18n.js";
import { preference, setPreference, storageKey } from "./preferences.js";
import { queryString } from "./router.js";

export class APIError extends Error {
  /**
   * @param {number} status 0 if no response came
   * @param {string} code
   * @param {string} message
   */
  constructor(status, code, message) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

const changes = new EventTarget();
addEventListener("storage", (event) => event.key === storageKey("login") && changes.dispatchEvent(new Event("change")));

export const session = {
  /** @returns {Login | null} */
  get current() {
    return JSON.parse(preference("login") ?? "null");
  },
  get isAdministrator() {
    return session.current?.role === "administrator";
  },
  /** @param {Login | null} login */
  set(login) {
    setPreference("login", login && JSON.stringify(login));
    changes.dispatchEvent(new Event("change"));
  },
  /** @param {() => void} listener */
  onChange(listener) {
    changes.addEventListener("change", listener);
  },
};

/** @param {string} path */
export function apiURL(path) {
  return new URL(`api/v5/${path}`, document.baseURI).href;
}

/**
 * @param {string} method
 * @param {string} path
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
async function send(method, path, body, signal) {
  const token = session.current?.token;
  const headers = new Headers({ "content-type": "application/json" });
  if (token) headers.set("authorization", `Bearer ${token}`);
  const response = await fetch(apiURL(path), { method, headers, signal, body: JSON.stringify(body) }).catch((error) => {
    throw signal?.aborted ? error : new APIError(0, "UNREACHABLE", t("The node does not answer."));
  });
  if (response.ok) return response;
  if (response.status === 401 && token && token === session.current?.token) session.set(null);
  // A proxy's error page is not JSON.
  const failure = response.headers.get("content-type")?.includes("json") ? await response.json() : {};
  const message = failure.message ?? t("The server answered with HTTP {status}.", { status: response.status });
  throw new APIError(response.status, failure.code ?? "", message);
}

/**
 * @param {string} method
 * @param {string} path below /api/v5
 * @param {unknown} [body]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>} null for an empty response
 */
export async function request(method, path, body, signal) {
  const response = await send(method, path, body, signal);
  return response.status === 204 ? null : response.json();
}

/**
 * @param {string} path
 * @param {Query} query
 * @param {AbortSignal} [signal]
 */
export function get(path, query = {}, signal) {
  return request("GET", path + queryString(query), undefined, signal);
}

/**
 * @param {string} path
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
export function post(path, body = {}, signal) {
  return request("POST", path, body, signal);
}

/**
 * For `catch`: turns "not found" into null.
 * @param {unknown} error
 */
export function orNull(error) {
  if (error instanceof APIError && error.status === 404) return null;
  throw error;
}

/**
 * Waits for the next message that matches a filter.
 * @param {string} filter
 * @param {AbortSignal} signal
 * @returns {Promise<LiveMessage>}
 */
export async function nextMessage(filter, signal) {
  const response = await send("GET", `sse/subscribe${queryString({ topic: filter })}`, undefined, signal);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
    const events = (text + chunk.value).split("\n\n");
    text = events.pop() ?? "";
    const message = events.find((event) => event.startsWith("data: "));
    if (!message) continue;
    await reader?.cancel();
    return JSON.parse(message.slice("data: ".length));
  }
  throw new APIError(0, "UNREACHABLE", t("The node does not answer."));
}

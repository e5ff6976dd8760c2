// Requests to the REST API. URLs are relative, so that the dashboard works below a proxy's sub-path.

import { t } from "./i18n.js";
import { preference, setPreference, storageKey } from "./preferences.js";
import { queryString } from "./router.js";

export class APIError extends Error {
  /**
   * @param {number} status 0 if no response came
   * @param {string} code
   * @param {string} message
   * @param {FieldProblem[]} [problems] of a definition
   */
  constructor(status, code, message, problems) {
    super(message);
    this.status = status;
    this.code = code;
    this.problems = problems;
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
 * @param {string} [token]
 */
async function send(method, path, body, signal, token = session.current?.token) {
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
  throw new APIError(response.status, failure.code ?? "", message, failure.problems);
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

/** Forgets the login, and then has the node revoke its token, which no other request uses any longer. */
export async function endSession() {
  const token = session.current?.token;
  session.set(null);
  await send("POST", "logout", {}, undefined, token).catch((error) => {
    // 401: the token has ended already.
    if (error.status === 401) return;
    throw new Error(`${t("You are signed out here, but the node could not revoke the token.")} ${error.message}`);
  });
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
 * Runs an operation. Names that may contain any character go in its body, never in a path.
 * @param {string} name
 * @param {unknown} body
 * @param {AbortSignal} [signal]
 */
export function operate(name, body = {}, signal) {
  return post(`operations/${name}`, body, signal);
}

/**
 * Follows the messages that match a filter, until the signal is aborted or the caller stops reading. The first batch
 * comes when the node has subscribed, and may be empty.
 * @param {string} filter
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ messages: LiveMessage[], skipped: number }>}
 */
export async function* followMessages(filter, signal) {
  const response = await send("GET", `sse/subscribe${queryString({ topic: filter })}`, undefined, signal);
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  const ended = () => new APIError(0, "UNREACHABLE", t("The node does not answer."));
  const read = () => reader?.read().catch((error) => Promise.reject(signal.aborted ? error : ended()));
  const data = (/** @type {string} */ event) => JSON.parse(event.slice(event.indexOf("data: ") + "data: ".length));
  let text = "";
  try {
    for (let chunk = await read(); chunk?.value; chunk = await read()) {
      const events = (text + chunk.value).split("\n\n");
      text = events.pop() ?? "";
      const skips = events.filter((event) => event.startsWith("event: skipped")).map(data);
      yield {
        messages: events.filter((event) => event.startsWith("data: ")).map(data),
        skipped: skips.reduce((sum, { count }) => sum + count, 0),
      };
    }
  } finally {
    // It rejects only with the error that `read` has thrown.
    await Promise.allSettled([reader?.cancel()]);
  }
  throw ended();
}

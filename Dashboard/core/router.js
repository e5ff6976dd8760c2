// The URL's fragment: #/screen/id?filters.

export function currentRoute() {
  const [, path, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) ?? ["", "", ""];
  const [name, ...rest] = path.split("/");
  return { name, id: decoded(rest.join("/")), query: new URLSearchParams(query) };
}

/**
 * A fragment that was typed may have a `%` that is no escape.
 * @param {string} text
 */
function decoded(text) {
  return new URLSearchParams(`id=${text.replace(/[+&]/g, encodeURIComponent)}`).get("id") ?? "";
}

/**
 * With its `?`. Empty values are left out.
 * @param {Query} query
 */
export function queryString(query) {
  const entries = Object.entries(query).filter(([, value]) => value != null && value !== "");
  return entries.length ? `?${new URLSearchParams(entries.map(([name, value]) => [name, String(value)]))}` : "";
}

/**
 * @param {string} screen
 * @param {string} id
 * @param {Query} query
 */
export function href(screen, id = "", query = {}) {
  return `#/${screen}${id && `/${encodeURIComponent(id)}`}${queryString(query)}`;
}

/**
 * Changes the page's query and the URL, without rendering the screen again.
 * @param {Page} page
 * @param {Query} changes
 */
export function setQuery(page, changes) {
  const query = { ...Object.fromEntries(page.query), ...changes };
  page.query = new URLSearchParams(queryString(query));
  if (!page.signal.aborted) history.replaceState(null, "", href(currentRoute().name, page.id, query));
}

/**
 * Renders a screen anew, without an entry in the browser's history.
 * @param {string} url
 */
export function reopen(url = location.hash) {
  history.replaceState(null, "", url || href(""));
  dispatchEvent(new HashChangeEvent("hashchange"));
}

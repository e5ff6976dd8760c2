// What the browser remembers: language, theme, time zone and the login.

/**
 * Two clusters may be behind one host name, so the path is part of the key.
 * @param {string} name
 */
export function storageKey(name) {
  return `sluice:${location.pathname}:${name}`;
}

/** @param {string} name */
export function preference(name) {
  return localStorage.getItem(storageKey(name));
}

/**
 * @param {string} name
 * @param {string | null} value
 */
export function setPreference(name, value) {
  if (value) localStorage.setItem(storageKey(name), value);
  else localStorage.removeItem(storageKey(name));
}

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");
systemIsDark.addEventListener("change", applyTheme);

export function applyTheme() {
  document.documentElement.dataset.theme = preference("theme") ?? (systemIsDark.matches ? "dark" : "light");
}

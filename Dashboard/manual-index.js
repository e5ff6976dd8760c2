// Finds and ranks the sections of the manual that contain all terms of a query.

/**
 * A page of manual/sections.js, which the build generates. `labels` has its names in the page trees, so a Chinese name
 * finds a page that has no translation. The first section's heading is the page's title.
 * @typedef {{ path: string, language: string, labels: string, sections: Section[] }} Page
 * @typedef {[anchor: string, heading: string, text: string]} Section
 * @typedef {{ page: Page, position: number, score: number }} Hit
 */

const MAX_TERMS = 12;
const EXCERPT_LENGTH = 160;
const EXCERPT_LEAD = 40;

/**
 * Matches any of the terms literally, in any case. It has one group, for `split`.
 * @param {string[]} terms
 */
function anyOf(terms) {
  const longestFirst = [...terms].sort((a, b) => b.length - a.length);
  return new RegExp(`(${longestFirst.map((term) => term.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")).join("|")})`, "iu");
}

/**
 * @param {Page} page
 * @param {number} position of the section
 * @param {RegExp[]} terms
 * @param {RegExp} phrase all terms, in the query's order
 * @returns {number} 0 unless the section has a term, and it or the page's names have all the others
 */
function score(page, position, terms, phrase) {
  const [, ownHeading, text] = page.sections[position];
  const names = `${page.sections[0][1]} ${page.labels}`;
  const heading = position === 0 ? names : ownHeading;
  if (!terms.every((term) => term.test(heading) || term.test(text) || term.test(names))) return 0;
  let sum = 0;
  for (const term of terms) {
    const repeats = text.split(term, 11).length >> 1;
    sum += (term.test(heading) ? 10 : 0) + repeats;
  }
  if (sum === 0) return 0;
  if (phrase.test(text)) sum += 12;
  // The larger the phrase's share of the heading, the more the section is about it.
  if (phrase.test(heading)) sum += 20 + 10 * (1 - ownHeading.replace(phrase, "").length / ownHeading.length);
  return sum + (terms.some((term) => term.test(names)) ? 3 : 0);
}

/**
 * The best first. A section that matches in both languages is listed in the reader's.
 * @param {Page[]} pages
 * @param {string[]} terms
 * @param {string} language
 */
function hitsOf(pages, terms, language) {
  const [patterns, phrase] = [terms.map((term) => anyOf([term])), anyOf([terms.join(" ")])];
  /** @type {Map<string, Hit>} */
  const hits = new Map();
  for (const page of pages) {
    const isOwn = page.language === language;
    page.sections.forEach((_, position) => {
      const key = `${page.path.replace(".zh-CN", "")}#${position}`;
      const points = score(page, position, patterns, phrase);
      if (points > 0 && (isOwn || !hits.has(key))) hits.set(key, { page, position, score: points + (isOwn ? 2 : 0) });
    });
  }
  return [...hits.values()].sort((a, b) => b.score - a.score);
}

/**
 * Chinese has no spaces, so a run of characters that occurs nowhere is tried again as words.
 * @param {Page[]} pages
 * @param {string} query with more than white space
 * @param {string} language the reader's
 * @returns {{ hits: Hit[], pattern: RegExp }} `pattern` matches the terms
 */
export function search(pages, query, language) {
  const terms = (query.match(/\p{Script=Han}+|[^\s\p{Script=Han}]+/gu) ?? []).slice(0, MAX_TERMS);
  const hits = hitsOf(pages, terms, language);
  if (hits.length > 0 || !Intl.Segmenter) return { hits, pattern: anyOf(terms) };
  const segmenter = new Intl.Segmenter("zh", { granularity: "word" });
  const words = terms.flatMap((term) =>
    /\p{Script=Han}/u.test(term) ? Array.from(segmenter.segment(term), ({ segment }) => segment) : term,
  );
  return { hits: hitsOf(pages, words, language), pattern: anyOf(words) };
}

/**
 * The text around the whole query, or else around its first term there, or else the text's beginning.
 * @param {string} text
 * @param {string} query
 * @param {RegExp} pattern matches the terms
 */
export function excerpt(text, query, pattern) {
  const match = [text.search(anyOf([query])), text.search(pattern)].find((index) => index >= 0) ?? 0;
  let start = Math.max(match - EXCERPT_LEAD, 0);
  if (start > 0) start += text.slice(start, match).indexOf(" ") + 1;
  const part = text.slice(start, start + EXCERPT_LENGTH);
  const isCut = start + EXCERPT_LENGTH < text.length;
  return (start > 0 ? "…" : "") + (isCut ? `${part.replace(/ \w*$/, "")}…` : part);
}

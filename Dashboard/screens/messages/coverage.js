// Which topics the archives record, and live messages of the others.

import { followMessages, session } from "../../core/api.js";
import { h } from "../../core/dom.js";
import { t } from "../../core/i18n.js";
import { href } from "../../core/router.js";
import { archivedTopics, isArchived } from "../../components/archive.js";
import { withShortPayload } from "../../components/payload.js";
import { notice } from "../../components/states.js";
import { includesMessages } from "./filters.js";

const MAX_PAYLOAD = 200;

/**
 * Names the archived topics if the search goes beyond them.
 * @param {URLSearchParams} query
 */
export function coverage(query) {
  const topic = query.get("topic");
  if (isArchived(topic ?? "#")) return null;
  return notice(
    topic ? "warning" : "neutral",
    t("Only messages on these topics are archived: {topics}.", { topics: archivedTopics().join(", ") || t("None") }),
    session.isAdministrator && [" ", h("a", { href: href("new-archive", "", { topic }) }, t("Archive more topics"))],
  );
}

/**
 * Whether a gap says more than the notice of `coverage`, which names the topics that are archived at present.
 * @param {CoverageGap} gap
 */
export function isBeyondTopics({ cause, event, until }) {
  return !cause.startsWith("topic_") || event !== "message.publish" || until !== undefined;
}

/**
 * Follows the published messages that match the page's filters and that no archive records. An SQL condition needs the archive.
 * @param {URLSearchParams} query
 * @param {AbortSignal} signal
 * @param {(rows: ArchiveRow[], skipped: number) => void} collect
 */
export async function followUnarchived(query, signal, collect) {
  const [filter, client, text] = [query.get("topic") ?? "#", query.get("client"), query.get("text") ?? ""];
  const wantsMessages = includesMessages(query) && !query.has("where");
  if (!session.isAdministrator || !wantsMessages || isArchived(filter)) return;
  const blank = { event: "message.publish", username: "", peerhost: "", reason: "", node: "" };
  for await (const { messages, skipped } of followMessages(filter, signal)) {
    const rows = messages
      .filter(({ topic, clientid }) => !isArchived(topic) && (client ?? clientid) === clientid)
      .filter((each) => [each.topic, each.payload, each.payload_decoded?.json].some((part) => part?.includes(text)))
      .map((message) => ({ ...blank, clientid: "", ...withShortPayload(message, MAX_PAYLOAD + 1) }));
    collect(rows, skipped);
  }
}

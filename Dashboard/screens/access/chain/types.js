// The types of authenticators and authorizers. The node declares their keys; only titles and examples are here.

import { t } from "../../../core/i18n.js";

const LOGIN_QUERY = "SELECT password_hash, salt FROM mqtt_user WHERE username = ${username} LIMIT 1";
const RULE_QUERY = "SELECT permission, action, topic FROM mqtt_acl WHERE username = ${username}";

/** @type {Record<string, Definition>} by id; the tables and keys are those of EMQX's manual */
const EXAMPLES = {
  "password_based:http": { body: { username: "${username}", password: "${password}" } },
  "password_based:postgresql": { query: LOGIN_QUERY },
  "password_based:mysql": { query: LOGIN_QUERY },
  "password_based:redis": { cmd: "HMGET mqtt_user:${username} password_hash salt" },
  http: { body: { username: "${username}", action: "${action}", topic: "${topic}" } },
  postgresql: { query: RULE_QUERY },
  mysql: { query: RULE_QUERY },
  redis: { cmd: "HGETALL mqtt_acl:${username}" },
};

/** @param {string} id */
export function entryTitle(id) {
  /** @type {Record<string, string>} */
  const titles = {
    "password_based:built_in_database": t("Built-in users"),
    "password_based:file": t("Password file"),
    "scram:built_in_database": t("Built-in users with SCRAM"),
    jwt: "JWT",
    client_certificate: t("Client certificate"),
    built_in_database: t("Built-in rules"),
    file: t("Rule list"),
    http: t("HTTP service"),
    postgresql: "PostgreSQL",
    mysql: "MySQL",
    redis: "Redis",
  };
  return titles[id] ?? titles[id.replace("password_based:", "")] ?? id;
}

/**
 * What the form of a new entry begins with.
 * @param {ChainKind} kind
 * @param {string} id
 * @returns {Definition}
 */
export function newDefinition(kind, id) {
  const [mechanism, backend] = id.split(":");
  return { ...(kind === "authentication" ? { mechanism, backend } : { type: id }), ...structuredClone(EXAMPLES[id]) };
}

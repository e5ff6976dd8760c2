// The node's codes in words. A code without an entry is shown as it is.

import { t } from "./i18n.js";

/**
 * @param {Record<string, string>} table
 * @param {string} code
 */
function lookUp(table, code) {
  return Object.keys(table).includes(code) ? table[code] : code;
}

export function events() {
  return {
    "message.publish": t("Published"),
    "message.delivered": t("Delivered"),
    "message.acked": t("Acknowledged"),
    "message.queued": t("Queued"),
    "message.dropped": t("Message dropped"),
    "delivery.dropped": t("Delivery dropped"),
    "client.connected": t("Connected"),
    "client.disconnected": t("Disconnected"),
    "client.connack": t("Connection refused"),
    "client.check_authz_complete": t("Access denied"),
    "session.subscribed": t("Subscribed"),
    "session.unsubscribed": t("Unsubscribed"),
  };
}

/**
 * The node records that as a drop, also if a rule has taken the message.
 * @param {ArchiveRow} row
 */
export function hadNoSubscribers({ event, reason: cause }) {
  return event === "message.dropped" && cause === "no_subscribers";
}

/**
 * An archive with an explicit trigger also records accepted connections and allowed access.
 * @param {ArchiveRow} row
 * @returns {[Tone, string]}
 */
export function eventOf(row) {
  if (row.event === "client.connack" && row.reason === "success") return ["neutral", t("Connection accepted")];
  const isCheck = row.event === "client.check_authz_complete";
  if (isCheck && row.reason !== "deny") return ["neutral", t("Access allowed")];
  const name = lookUp(events(), row.event);
  if (isCheck || row.event === "client.connack" || row.event === "delivery.dropped") return ["bad", name];
  if (row.event === "message.dropped") return hadNoSubscribers(row) ? ["neutral", t("No subscribers")] : ["bad", name];
  if (row.event === "client.disconnected") return [row.reason === "normal" ? "neutral" : "warning", name];
  return [row.event === "client.connected" ? "good" : "neutral", name];
}

/**
 * Why a connection ended or was refused, or why a message was dropped.
 * @param {string} code
 */
export function reason(code) {
  return lookUp(
    {
      normal: t("the client disconnected normally"),
      disconnect_with_will_message: t("the client disconnected and asked for its will"),
      kicked: t("kicked by an operator"),
      discarded: t("replaced by a connection with a clean start"),
      takenover: t("taken over by another connection"),
      keepalive_timeout: t("keep alive expired"),
      tcp_closed: t("the connection closed without a DISCONNECT"),
      server_shutdown: t("the node stopped"),
      protocol_error: t("protocol error"),
      frame_too_large: t("the client sent a packet above the size limit"),
      packet_too_large: t("a packet exceeded the size limit"),
      malformed_packet: t("malformed packet"),
      topic_name_invalid: t("invalid topic name"),
      topic_filter_invalid: t("invalid topic filter"),
      topic_alias_invalid: t("invalid topic alias"),
      payload_format_invalid: t("the payload is not UTF-8 as declared"),
      qos_not_supported: t("the QoS is not supported"),
      retain_not_supported: t("retained messages are disabled"),
      messages_missed: t("the client missed messages during an outage between nodes"),
      send_timeout: t("the client stopped reading"),
      idle_timeout: t("the WebSocket was idle for too long"),
      normal_closure: t("the WebSocket closed without a DISCONNECT"),
      unspecified_error: t("an unspecified error"),
      implementation_specific_error: t("an error of the implementation"),
      unsupported_protocol_version: t("unsupported MQTT version"),
      server_unavailable: t("the node was not ready for clients"),
      server_busy: t("the node was busy"),
      server_shutting_down: t("the node stopped"),
      bad_authentication_method: t("unsupported authentication method"),
      session_taken_over: t("taken over by another connection"),
      packet_identifier_inuse: t("the packet id was in use"),
      packet_identifier_not_found: t("unknown packet id"),
      message_rate_too_high: t("the message rate was too high"),
      administrative_action: t("an administrative action"),
      server_moved: t("sent to another node"),
      shared_subscriptions_not_supported: t("shared subscriptions are disabled"),
      connection_rate_exceeded: t("the connection rate was too high"),
      maximum_connect_time: t("the connection reached its time limit"),
      subscription_identifiers_not_supported: t("subscription identifiers are not supported"),
      wildcard_subscriptions_not_supported: t("wildcard subscriptions are disabled"),
      // In rows of version 0.3 and earlier.
      internal_error: t("malformed or oversized packet"),
      quota_exceeded: t("quota exceeded"),
      use_another_server: t("sent to another node"),
      bad_username_or_password: t("wrong user name or password"),
      not_authorized: t("not authorized"),
      authorization_unavailable: t("an authorization source failed"),
      client_identifier_not_valid: t("invalid client id"),
      banned: t("the client is banned"),
      deny: t("denied by authorization"),
      no_subscribers: t("no subscribers"),
      queue_full: t("the session's queue was full"),
      expired: t("the message expired"),
      no_local: t("the subscription has the No Local option"),
      qos0_msg: t("QoS 0 messages are not queued"),
      too_large: t("larger than the client's maximum packet size"),
      session_expired: t("the session expired"),
      session_ended: t("the session ended with its connection"),
      clean_start: t("the client connected with a clean start"),
      session_replaced: t("a newer session replaced this one"),
      node_stopped: t("the node stopped"),
      refused: t("the subscriber answered with a failure code"),
      receive_maximum_exceeded: t("too many open QoS 2 messages"),
      topic_refused: t("the topic was refused"),
      delayed_full: t("too many delayed messages"),
      validation_failed: t("the payload is invalid"),
      transformation_failed: t("a transformation failed"),
      deleted: t("deleted by an operator"),
      node_down: t("the session's node was down"),
    },
    code,
  );
}

/**
 * Of a request, or of a step in a trace.
 * @param {string} code
 * @returns {[Tone, string]}
 */
export function outcome(code) {
  /** @type {Record<string, [Tone, string]>} */
  const outcomes = {
    published: ["good", t("Published")],
    delivered: ["good", t("Delivered")],
    acknowledged: ["good", t("Acknowledged")],
    passed: ["good", t("Passed")],
    "selected nothing": ["neutral", t("Filtered out")],
    "held back": ["neutral", t("Held back")],
    counted: ["good", t("Counted")],
    timed: ["good", t("Timed")],
    cleared: ["good", t("Alarm cleared")],
    row: ["good", t("Row made")],
    open: ["neutral", t("Open window")],
    pending: ["neutral", t("Pending")],
    firing: ["warning", t("Firing")],
    ignored: ["neutral", t("Ignored")],
    ended: ["neutral", t("Ended without a row")],
    late: ["bad", t("Late")],
    skipped: ["neutral", t("Skipped")],
    republished: ["good", t("Republished")],
    replied: ["good", t("Replied")],
    "reply failed": ["bad", t("Reply failed")],
    replayed: ["neutral", t("Replayed")],
    none: ["neutral", t("No subscribers")],
    disabled: ["neutral", t("Disabled")],
    delayed: ["neutral", t("Delayed")],
    retained: ["good", t("Retained message")],
    "not retained": ["neutral", t("Not retained")],
    expired: ["bad", t("Expired")],
    "not recorded": ["neutral", t("Not recorded")],
    queued: ["warning", t("Queued")],
    "in flight": ["warning", t("In flight")],
    retry: ["warning", t("Retried")],
    refused: ["bad", t("Refused")],
    invalid: ["bad", t("Invalid")],
    transformed: ["neutral", t("Transformed")],
    failed: ["bad", t("Error")],
    dropped: ["bad", t("Dropped")],
    "dead letter": ["bad", t("Dead letter")],
  };
  return outcomes[code] ?? ["neutral", code];
}

/** @param {string} role */
export function roleName(role) {
  return lookUp({ administrator: t("Administrator"), viewer: t("Viewer"), publisher: t("Publisher") }, role);
}

/// The HELP text of each metric, by its dotted name.
enum MetricHelp {
    static func text(_ key: String) -> String {
        (texts[key] ?? patterned(key) ?? "Reported by a node of another version") + "."
    }

    private static func patterned(_ key: String) -> String? {
        let parts = key.split(separator: ".").map(String.init)
        if parts.count == 3, parts[0] == "packets", let outcome = packetOutcomes[parts[2]] {
            return "\(parts[1].uppercased()) packets \(outcome)"
        }
        if parts.count == 3, parts[0] == "messages", parts[1].hasPrefix("qos") {
            return "Messages \(parts[2]) at QoS \(parts[1].suffix(1))"
        }
        if parts.count == 3, parts[0] == "rule", parts[1] == "held" {
            return "Rows that the rule's \(parts[2]) option held back"
        }
        guard let noun = gauges[parts.dropLast().joined(separator: ".")] else { return nil }
        return parts.last == "max" ? "\(noun): the highest value since the node started" : noun
    }

    private static let packetOutcomes = [
        "received": "received", "sent": "sent", "error": "that had or caused an error",
        "auth_error": "for which access was denied",
        "missed": "with an unknown packet id", "inuse": "with a packet id that was in use",
        "dropped": "that were dropped",
    ]

    private static let gauges = [
        "channels": "Sessions", "cluster_sessions": "Sessions of this node", "sessions": "Sessions, online and offline",
        "connections": "Open connections",
        "live_connections": "Open connections", "delayed": "Pending delayed messages",
        "retained": "Retained messages",
        "suboptions": "Subscriptions", "subscribers": "Subscriptions", "subscriptions": "Subscriptions",
        "subscriptions.shared": "Shared subscriptions", "topics": "Subscribed topic filters", "rules": "Rules",
        "actions": "Sinks",
        "connectors": "Connectors", "banned": "Active bans",
    ]

    private static let texts = [broker, access, rules].reduce(node) { $0.merging($1) { $1 } }

    private static let node: [String: String] = [
        "build_info": "The node's name and version, as labels",
        "uptime_seconds": "Time since the node started",
        "process.cpu_seconds": "User and system CPU time",
        "process.resident_memory_bytes": "Resident memory",
        "process.open_fds": "Open file descriptors",
        "process.max_fds": "The open file descriptor limit",
        "vm.used_memory": "Resident memory in bytes",
        "vm.total_memory": "The host's memory in bytes",
        "alarms.active": "Active alarms",
        "cluster.nodes_running": "Members that are up",
        "cluster.nodes_stopped": "Members that are down",
        "cluster.snapshots_taken": "Snapshots taken of the Raft log",
        "cluster.snapshots_installed": "Snapshots received from the leader",
        "session_log.has_leader": "1 if a leader of the session log serves this node",
        "session_log.is_leader": "1 if this node leads the session log",
        "session_log.failed": "1 if the session store or its Raft log has failed on this node",
        "session_log.voters": "Cores that vote in the session log",
        "session_log.unconfirmed_bytes": "Bytes that this node sent to the session log and that are not committed yet",
        "session_log.applied_entries": "Entries of the session log in this node's store",
        "session_log.lag_entries": "Committed entries of the session log that this node's store lacks",
        "scrape.missing_nodes": "Members that did not answer this scrape",
    ]

    private static let broker: [String: String] = [
        "bytes.received": "Bytes received from clients",
        "bytes.sent": "Bytes sent to clients",
        "packets.received": "MQTT packets received",
        "packets.sent": "MQTT packets sent",
        "packets.connect": "CONNECT packets received",
        "messages.received": "Messages received from clients",
        "messages.sent": "Messages sent to clients",
        "messages.acked": "Messages that subscribers acknowledged",
        "messages.publish": "Messages published",
        "messages.delivered": "Messages delivered to sessions",
        "messages.redispatched": "Messages redispatched to another member of a shared subscription",
        "messages.dropped": "Messages dropped before they reached a session",
        "messages.dropped.no_subscribers": "Messages without subscribers",
        "messages.dropped.expired": "Messages that expired while delayed or queued for another node",
        "messages.dropped.banned": "Delayed messages dropped because their publisher was banned",
        "messages.dropped.deleted": "Delayed messages that an operator deleted",
        "messages.dropped.node_down": "QoS 0 messages for persistent sessions on a node that was down",
        "messages.dropped.node_queue_full": "Messages dropped because the queue for another node was full",
        "messages.dropped.node_removed": "Messages queued for a node that was removed from the cluster",
        "messages.dropped.await_pubrel_timeout": "QoS 2 messages whose PUBREL timed out",
        "messages.dropped.topic_refused": "Messages dropped because their topic was refused",
        "messages.forward": "Messages forwarded to other nodes",
        "messages.forward.out": "Messages forwarded to other nodes",
        "messages.forward.in": "Messages received from other nodes",
        "messages.storage.refused": "Messages refused because they could not be stored",
        "messages.storage.lost": "Stored messages that were lost",
        "messages.retained": "Messages stored as retained",
        "messages.retained.refused": "Messages that could not be retained",
        "messages.retained.refused.too_large": "Messages too large to be retained",
        "messages.retained.refused.full": "Messages not retained because the retainer was full",
        "messages.retained.expired": "Retained messages that expired",
        "messages.delayed": "Messages accepted for delayed publishing",
        "messages.delayed.refused": "Delayed messages that were refused",
        "messages.will.denied": "Will messages that authorization denied",
        "delivery.dropped": "Deliveries that were dropped",
        "delivery.dropped.no_local": "Deliveries dropped by the No Local option",
        "delivery.dropped.queue_full": "Deliveries dropped because the session's queue was full",
        "delivery.dropped.expired": "Deliveries dropped because the message expired",
        "delivery.dropped.qos0_msg": "QoS 0 deliveries that were dropped instead of queued",
        "delivery.dropped.session_expired": "Deliveries dropped because the session expired",
        "delivery.dropped.session_ended": "Deliveries dropped because the session ended with its connection",
        "delivery.dropped.session_replaced": "Deliveries dropped because a session on another node replaced theirs",
        "delivery.dropped.clean_start": "Deliveries dropped because the client connected with a clean start",
        "delivery.dropped.kicked": "Deliveries dropped because the client was kicked",
        "delivery.dropped.banned": "Deliveries dropped because the client was banned",
        "delivery.dropped.too_large": "Deliveries above the client's maximum packet size",
        "client.connect": "Connection attempts",
        "client.connack": "Connection attempts that were answered",
        "client.connack.error": "Connection attempts that were refused",
        "client.connected": "Successful connections",
        "client.disconnected": "Disconnections",
        "client.send_timeout": "Connections closed because the client did not read",
        "client.subscribe": "Subscribe requests",
        "client.subscribe.quota_exceeded": "Subscriptions refused by a limit",
        "client.unsubscribe": "Unsubscribe requests",
        "session.created": "Sessions created",
        "session.resumed": "Sessions resumed",
        "session.takenover": "Sessions taken over by a new connection",
        "session.discarded": "Sessions discarded by a clean start",
        "session.terminated": "Sessions that ended",
    ]

    private static let access: [String: String] = [
        "client.authenticate": "Authentications",
        "client.auth.anonymous": "Anonymous connections",
        "client.authorize": "Authorization checks",
        "authentication.success": "Successful authentications",
        "authentication.success.anonymous": "Successful anonymous authentications",
        "authentication.failure": "Failed authentications",
        "authorization.allow": "Authorization checks that allowed access",
        "authorization.deny": "Authorization checks that denied access",
        "authorization.cache_hit": "Authorization checks answered from the cache",
        "authorization.cache_miss": "Authorization checks not answered from the cache",
        "authorization.superuser": "Authorization checks of superusers",
        "authorization.nomatch": "Authorization checks that no rule matched",
        "authorization.matched_allow": "Authorization checks that a rule allowed",
        "authorization.matched_deny": "Authorization checks that a rule denied",
        "authn.enable": "1 for each configured authenticator",
        "authn.status": "1 if the authenticator can be reached",
        "authn.total": "Clients that the authenticator checked",
        "authn.success": "Clients that the authenticator accepted",
        "authn.failed": "Clients that the authenticator refused",
        "authn.nomatch": "Clients that the authenticator did not know",
        "authn.users_count": "Built-in users",
        "authz.enable": "1 for each configured authorization source",
        "authz.status": "1 if the source can be reached",
        "authz.total": "Requests that the source checked",
        "authz.allow": "Requests that the source allowed",
        "authz.deny": "Requests that the source denied",
        "authz.nomatch": "Requests that no rule of the source matched",
        "authz.rules_count": "Built-in access rules",
    ]

    private static let rules: [String: String] = [
        "rules.config.last_reload_successful": "1 if the last rule files were loaded completely",
        "rules.config.last_success_timestamp_seconds": "When rule files were last loaded",
        "rules.config.generation": "The generation of the active rules",
        "rule.enable": "1 if the rule is enabled",
        "rule.matched": "Events that matched the rule's FROM",
        "rule.passed": "Events for which the rule selected a row",
        "rule.failed": "Events that produced no row, because of an error or WHERE",
        "rule.failed.exception": "Events for which the rule raised an error",
        "rule.failed.no_result": "Events for which the rule selected nothing",
        "rule.failed.no_result.held": "Events whose rows were all held back",
        "rule.held.rows": "Rows that the rule's options held back",
        "rule.state.rejected":
            "Inputs that the rule's state failed on, or rejected as late, too early or over its limits",
        "rule.rows": "Rows that the rule selected",
        "rule.actions.total": "Rows passed to the rule's actions",
        "rule.actions.success": "Rows that the rule's actions delivered",
        "rule.actions.failed": "Rows that the rule's actions failed to deliver",
        "rule.actions.failed.unknown": "Rows that the rule's actions failed to deliver",
        "rule.actions.failed.out_of_service": "Always 0: rows are queued while a sink is out of service",
        "rule.actions.dropped": "Rows that the rule's actions dropped",
        "rule.actions.discarded": "Rows that the rule's actions dropped",
        "rule.actions.queued": "Rows queued in the rule's actions",
        "source.status": "1 if the source is connected on this node",
        "source.received": "Messages from the source that the rules have processed",
        "action.enable": "1 for each running sink",
        "action.status": "1 if the sink is connected",
        "action.paused": "1 if the sink is paused",
        "action.matched": "Rows passed to the sink",
        "action.received": "Rows passed to the sink",
        "action.success": "Rows delivered",
        "action.failed": "Rows that failed permanently",
        "action.queuing": "Queued rows",
        "action.queuing_bytes": "Bytes of queued rows",
        "action.inflight": "Rows being delivered",
        "action.retried": "Rows that were retried",
        "action.retried.success": "Rows delivered after a retry",
        "action.retried.failed": "Rows that failed after a retry",
        "action.dropped": "Rows dropped",
        "action.dropped.expired": "Rows dropped because they expired",
        "action.dropped.queue_full": "Rows dropped because the buffer was full",
        "action.dropped.resource_stopped": "Rows dropped because the sink stopped",
        "action.concurrency_limit": "The action's current limit of parallel requests",
        "action.responses": "A webhook's responses by status class",
        "connector.enable": "1 if the connector is enabled",
        "connector.status": "1 unless one of the connector's actions or sources is disconnected",
        "dead_letters": "Stored dead letters",
        "dead_letters.bytes": "Bytes of the stored dead letters",
        "dead_letters.dropped": "Dead letters that were lost, by reason",
    ]
}

import Buffers

extension Alarms {
    package struct Storage: Sendable {
        package let failed = AlarmType<String>(
            "storage_failed", .critical, .disk,
            title: ("The disk has failed", "磁盘故障"),
            meaning: (
                "The disk has failed. The node is not ready, and acknowledges no message that must be stored, "
                    + "until it restarts.",
                "磁盘发生故障，需要持久化的消息不会得到确认。请修复磁盘并重启节点。"
            ),
            remedy: "Check the disk and the log output, and then restart the node."
        ) { reason in
            Wording(
                details: ["reason": .text(reason)],
                cause: "nothing is persisted or acknowledged until the node restarts: \(reason)")
        }

        package let damaged = AlarmType<StoreDamage>(
            "storage_damaged", .critical, .disk,
            title: ("The store is damaged", "存储已损坏"),
            meaning: (
                "Stored data is corrupt or missing. A core node of a cluster copies a damaged session store from another "
                    + "one; other damaged data is lost. If the message names the "
                    + "Raft log, [replace the node](cluster.md#when-nodes-die). The alarm ends with a restart, or with "
                    + "`sluice ctl alarms deactivate storage_damaged`.",
                "部分存储已损坏或缺失，可能有消息丢失。请检查磁盘。"
            ),
            remedy: "Check the disk, and follow the alarm's advice, if any. Afterwards: sluice ctl alarms "
                + "deactivate storage_damaged"
        ) { damage in
            switch damage {
            case .raftLog(let reason):
                return Wording(
                    details: ["reason": .text(reason)], cause: "the Raft log of sessions is damaged: \(reason)")
            case .records(let places, let findings, let messages):
                var cause = "the store is damaged and data was lost: \(places.first ?? "")"
                if places.count > 1 { cause += " and elsewhere" }
                if messages > 0 {
                    cause += "; at least \(messages.counting("queued message is", "queued messages are")) affected"
                }
                return Wording(
                    details: ["places": .list(places), "findings": .integer(findings), "messages": .integer(messages)],
                    cause: cause)
            }
        }

        package let diskFull = AlarmType<(free: Int, needed: Int)>(
            "disk_full", .critical, .disk,
            title: ("The disk is full", "磁盘已满"),
            meaning: (
                "The disk is nearly full, so [messages that must be stored are refused](outages.md#a-full-disk).",
                "磁盘即将写满，需要持久化的消息会被拒绝。请释放磁盘空间。"
            ),
            remedy: "Free or add space, but delete nothing in the data directory."
        ) {
            Wording(
                details: ["free": .integer($0.free), "needed": .integer($0.needed)],
                cause: "the disk is full: new persistent sessions and messages that must be persisted are refused "
                    + "until \($0.needed) bytes are free")
        }

        package let sessionsHalfFull = AlarmType<(fullest: String, sessions: Int)>(
            "session_queues_half_full", .warning, .disk,
            title: ("Sessions' queues are half full", "会话队列已用过半"),
            meaning: (
                "The queue of a persistent session, or of all sessions of a filter, has passed half of its "
                    + "[capacity](monitoring.md#queues). The alarm ends below two fifths.",
                "有持久会话的队列已超过其容量的一半，写满后将丢弃最早的消息。请让客户端重新连接、删除其会话，或调大预算。"
            ),
            remedy: "Reconnect the clients or remove their sessions, or raise the budgets under queues or a "
                + "mqtt.max_mqueue limit that is set: sluice ctl queues list"
        ) {
            Wording(
                details: ["sessions": .integer($0.sessions)],
                cause: "\($0.sessions.counting("session has", "sessions have")) queued messages, and a full queue "
                    + "drops its oldest; the fullest is \($0.fullest)")
        }

        package let unreadable = AlarmType<(file: String, reason: String)>(
            "storage_unreadable", .critical, .disk,
            title: ("The store cannot be read", "存储无法读取"),
            meaning: (
                "Reads of the store fail. Nothing is deleted. It ends three seconds after the last failure.",
                "读取存储失败，数据不会被删除。请检查磁盘。"
            )
        ) {
            Wording(
                details: ["file": .text($0.file), "reason": .text($0.reason)],
                cause: "cannot read \($0.file): \($0.reason). Its messages stay queued, and the read is retried",
                next: "check the disk")
        }

        package let shortage = AlarmType<String>(
            "storage_shortage", .critical, .disk,
            title: ("The store lacks memory or file descriptors", "存储缺少内存或文件描述符"),
            meaning: (
                "The store lacks file descriptors or memory, so messages that must be stored are not acknowledged.",
                "存储缺少内存或文件描述符，需要持久化的消息不会得到确认。请调高相应的限制。"
            ),
            remedy: "Raise the node's LimitNOFILE= or its memory limit."
        ) { reason in
            Wording(
                details: ["reason": .text(reason)], cause: "nothing that must be persisted is acknowledged: \(reason)")
        }
    }
}

package enum StoreDamage: Sendable {
    case raftLog(reason: String)
    /// `places` are those of the first findings, and `messages` counts the queued messages that are affected.
    case records(places: [String], findings: Int, messages: Int)
}

import Buffers

extension Alarms {
    /// A declaration that gives only a cause is reported through the action's queue, which adds the subject and the
    /// details with ``Problem/init(_:ofAction:cause:next:)``.
    package struct Actions: Sendable {
        package static let raiseCapacity =
            "raise queues.disk_budget, queues.memory_budget or a buffer.max_bytes that is set"

        package let rowsRefused = AlarmType<String>(
            "rows_refused", .critical, .actions, about: .action,
            title: ("A receiver refuses every row", "接收方拒绝了所有记录"),
            meaning: (
                "Three consecutive rows were refused or ran out of attempts. Fix the action or the receiver, "
                    + "then replay the dead letters.",
                "接收方连续拒绝了多条记录。请查看最近一次响应，修复动作或接收方，然后重放死信。"
            ),
            remedy: "Fix the action or the receiver, and replay the dead letters: "
                + "sluice ctl dlq replay --all-nodes --action <action>"
        ) { lastAnswer in
            Wording(cause: "every row is refused (last answer: \(lastAnswer))")
        }

        /// A rule's own dead letters have the subject `rule:<id>`, here and in ``queueHalfFull`` and ``deadLetters``.
        package let queueFull = AlarmType<(id: String, size: String, hasDeadLetters: Bool)>(
            "queue_full", .critical, .actions, about: .action,
            title: ("A full queue refuses messages", "队列已满，消息被拒绝"),
            meaning: (
                "An action's queue, or the dead letters of `rule:<id>`, are [at their capacity](monitoring.md#queues). "
                    + "QoS 1 and 2 messages for the rule are refused, and the rows of QoS 0 messages are dropped.",
                "队列已满：该规则的 QoS 1 和 2 消息会被拒绝，QoS 0 消息的记录会被丢弃。请恢复接收方、重放或清除死信，或调大预算。"
            )
        ) {
            let cure = $0.hasDeadLetters ? "Replay or purge its dead letters" : "Fix or speed up the receiver"
            return Wording(
                subject: $0.id,
                cause: "the queue of \($0.id) is full at \($0.size), so QoS 1 and 2 messages for its rules are refused",
                next: "\(cure), or \(raiseCapacity): sluice ctl queues list")
        }

        package let queueHalfFull = AlarmType<(id: String, figures: String)>(
            "queue_half_full", .warning, .disk, about: .action,
            title: ("A queue is half full", "队列已用过半"),
            meaning: (
                "An action's queue, or the dead letters of `rule:<id>`, have passed half of their "
                    + "[capacity](monitoring.md#queues). The alarm ends below two fifths.",
                "队列已超过其容量的一半。请在写满之前恢复接收方、重放或清除死信，或调大预算。"
            ),
            remedy: "Fix the receiver, replay or purge the dead letters, or \(raiseCapacity): sluice ctl queues list"
        ) {
            Wording(subject: $0.id, cause: "the queue of \($0.id) has passed half of its capacity: \($0.figures)")
        }

        package let deadLetters = AlarmType<(id: String, count: Int)>(
            "dead_letters", .warning, .actions, about: .action,
            title: ("Dead letters are waiting", "有死信等待处理"),
            meaning: (
                "An action, or `rule:<id>`, has [dead letters](../reference/sinks.md#dead-letters). "
                    + "The alarm lasts until they are replayed or purged.",
                "死信会一直保留并占用队列的容量。请排除原因后重放死信，或将其清除。"
            )
        ) {
            Wording(
                subject: $0.id, details: ["count": .integer($0.count)],
                cause: "\($0.id) has \($0.count.counting("dead letter"))",
                next:
                    "Fix the cause and replay them, or purge them: sluice ctl dlq show --all-nodes --action '\($0.id)'")
        }

        package let publishersHeld = AlarmType<String?>(
            "publishers_held", .problem, .actions, about: .action,
            title: ("A full buffer is pausing publishers", "缓冲区已满，发布者被暂停"),
            meaning: (
                "A full buffer with `on_full: block` has paused publishers for five seconds.",
                "动作的缓冲区已满，且设置了 on_full: block，发布者已被暂停。请恢复接收方，或调大缓冲区。"
            ),
            remedy: "Fix or speed up the receiver, or \(raiseCapacity): sluice ctl queues list"
        ) { outage in
            let reason = outage.map { " (\($0))" } ?? ""
            return Wording(cause: "the buffer is full: its publishers are paused until space is available\(reason)")
        }

        /// EMQX has this name for a resource that is down.
        package let down = AlarmType<(action: String, reason: String)>(
            "action", .problem, .actions, about: .action,
            title: ("Deliveries are failing", "投递持续失败"),
            meaning: (
                "A webhook has failed three times in a row or is [paused by a failure of all "
                    + "rows](../reference/sinks.md#failures-of-all-rows), or a file cannot be opened.",
                "投递连续多次失败。请检查接收方和动作的设置。"
            ),
            remedy: "Fix the receiver or the action's settings: sluice ctl actions list"
        ) {
            Wording(cause: "the action \($0.action) cannot deliver: \($0.reason)")
        }

        /// A URL may hold secrets and values of rows, so a request stands for its destination.
        package let destinationFailing = AlarmType<(count: Int, reason: String, deliveryID: String)>(
            "destination_failing", .problem, .actions, about: .action,
            title: ("Some destinations are failing", "部分目标地址投递失败"),
            meaning: (
                "[Some destinations](webhooks.md#when-some-rows-keep-failing) of a webhook keep failing while "
                    + "others work.",
                "部分目标地址持续失败，其他地址正常。请检查这些地址。"
            ),
            remedy: "Find the destination by the webhook-id, and check it: sluice ctl actions deliveries <action>"
        ) {
            Wording(
                cause: "\($0.count) of its destinations \($0.count == 1 ? "keeps" : "keep") failing "
                    + "(\($0.reason); webhook-id \($0.deliveryID)) while others work")
        }

        package let rowStuck = AlarmType<(count: Int, reason: String, deliveryID: String, effect: String)>(
            "row_stuck", .problem, .actions, about: .action,
            title: ("A row keeps failing", "有记录反复投递失败"),
            meaning: (
                "One row has failed five times and for five seconds while others are delivered, or a server "
                    + "[refuses a row, topic or partition](../reference/servers.md#when-the-server-refuses-rows).",
                "有记录反复失败，并阻塞了顺序在其后的记录。请修复接收方，或在动作页面跳过卡住的记录。"
            ),
            remedy: "Fix the receiver, or skip the row: sluice ctl actions skip <action>"
        ) { stuck in
            let rows = stuck.count > 1 ? "\(stuck.count) rows keep" : "a row keeps"
            return Wording(cause: "\(rows) failing (\(stuck.reason); webhook-id \(stuck.deliveryID))\(stuck.effect)")
        }

        package let rowsNotReplicated = AlarmType<Void>(
            "rows_not_replicated", .problem, .actions,
            title: ("Queued rows are on one disk only", "排队的记录只存在于一块磁盘上"),
            meaning: (
                "This node alone has [queued rows](../reference/sinks.md#replicated-buffers), because the "
                    + "core nodes lack a quorum or disk space. Keep its data directory.",
                "本应复制的记录目前只保存在此节点上。请启动缺失的核心节点，并保留此节点的数据目录。"
            ),
            remedy: "Keep this node's data directory, and start the missing core nodes or free disk space on them: "
                + "sluice ctl cluster status"
        ) { _ in
            Wording(cause: "webhook rows are stored only on this node until the cores have a quorum and disk space")
        }

        package let deadLettersDropped = AlarmType<(expired: Int, overLimit: Int, overRuleLimit: Int, unstored: Int)>(
            "dead_letters_dropped", .warning, .actions,
            title: ("Dead letters were dropped", "有死信被丢弃"),
            meaning: (
                "[Dead letters](../reference/sinks.md#dead-letters) exceed `rules.dead_letters`, or cannot be written.",
                "死信超出 rules.dead_letters 的上限或无法写入，部分已被丢弃。请重放或清除死信，或调高上限。"
            ),
            quietMinutes: 10,
            remedy:
                "Replay or purge the other dead letters, or raise a limit that rules.dead_letters sets: sluice ctl dlq list"
        ) {
            Wording(
                details: [
                    "expired": .integer($0.expired), "over_limit": .integer($0.overLimit),
                    "over_rule_limit": .integer($0.overRuleLimit), "unstored": .integer($0.unstored),
                ],
                cause: "dead letters were dropped: \($0.expired) older than rules.dead_letters.max_age, "
                    + "\($0.overLimit) over max_bytes, \($0.overRuleLimit) over max_bytes_per_rule, "
                    + "\($0.unstored) not written to disk")
        }

        package let rowsLost = AlarmType<(counts: String, reason: String?, isLost: Bool)>(
            "rows_lost", .warning, .actions, about: .action,
            title: ("Rows were not delivered", "有数据未能投递"),
            meaning: (
                "A full buffer has dropped rows, "
                    + "or rows that were expired, invalid or refused have become dead letters.",
                "有记录因缓冲区溢出、过期或被接收方拒绝而未能投递。请查看该动作的死信。"
            ),
            quietMinutes: 1,
            remedy:
                "Check the receiver and the buffer's limits, and see the dead letters: sluice ctl dlq list"
        ) { rows in
            let reason = rows.reason.map { " (latest cause: \($0))" } ?? ""
            return Wording(
                cause: "rows \(rows.isLost ? "are lost" : "became dead letters"): \(rows.counts)\(reason)")
        }

        package let rowsUnaffected = AlarmType<(unaffected: Int, delivered: Int)>(
            "rows_unaffected", .warning, .actions, about: .action,
            title: ("Many rows have no effect", "许多记录没有产生效果"),
            meaning: (
                "Within a minute, 10% of the rows (and at least ten) have had [no "
                    + "effect](../reference/servers.md#rows-without-effect) in the database. Check the statement, "
                    + "or set `allow_unaffected`.",
                "许多记录被数据库跳过或覆盖。请检查键（不应包含写入时间）和语句的条件；如果这是预期行为，请设置 allow_unaffected。"
            ),
            remedy: "Check the statement's conditions, and that the key does not have the time of writing, "
                + "or set allow_unaffected if this is intended: sluice ctl actions show <action>"
        ) {
            Wording(
                cause: "many rows have no effect: the server has skipped or overwritten "
                    + "\($0.unaffected) of \($0.delivered)")
        }

        package let redisReplication = AlarmType<(action: String, cause: String)>(
            "redis_replication", .warning, .actions, about: .action,
            title: ("Redis does not replicate rows", "Redis 未复制记录"),
            meaning: (
                "With Sentinel, the primary has no working replica or refuses `WAIT`, so a failover can lose "
                    + "rows. Repair that, or set `wait_for_replicas: false`.",
                "Redis 主节点没有可用的副本，或拒绝 WAIT，故障转移可能丢失数据。请检查副本和 WAIT 权限，或设置 wait_for_replicas: false。"
            ),
            remedy: "Check the replicas and the permission for WAIT, or set wait_for_replicas: false."
        ) {
            Wording(subject: $0.action, cause: $0.cause)
        }

        package let repliesFailed = AlarmType<String>(
            "replies_failed", .warning, .actions, about: .action,
            title: ("Replies were not published", "有回复未能发布"),
            meaning: (
                "A webhook's [reply](../reference/sinks.md#reply) could not be published.",
                "Webhook 的响应未能作为回复发布。请查看告警中的原因，并检查动作的 reply 设置和授权规则。"
            ),
            quietMinutes: 1,
            remedy: "Check the action's key reply, and the access rules."
        ) { reason in
            Wording(cause: "a reply has failed: \(reason)")
        }

        package let removed = AlarmType<(action: String, rows: Int, isOnOtherNodes: Bool)>(
            "action_removed", .warning, .actions, about: .removedAction,
            title: ("A removed action had queued rows", "已删除的动作仍有排队的记录"),
            meaning: (
                "An action was [removed with queued rows](webhooks.md#changing-a-webhook-that-has-a-backlog). "
                    + "Replay or purge them, or restore the action.",
                "动作被删除时仍有记录在排队，它们已成为死信。请重新定义该动作，或重放、清除这些死信。"
            ),
            remedy: "Define the action again, or see its rows: sluice ctl dlq list"
        ) { removal in
            let rows = removal.rows.counting(
                "queued row, which is a dead letter", "queued rows, which are dead letters")
            let scope = removal.isOnOtherNodes ? " --all-nodes" : ""
            return Wording(
                cause: "\(removal.action) was removed with \(rows)",
                next: "Define it again, purge its dead letters, or replay them to another action: "
                    + "sluice ctl dlq replay --action '\(removal.action)'\(scope) --to <action>")
        }
    }
}

extension Alarms {
    package struct Rules: Sendable {
        /// The next step for a rule or an action that a node cannot run.
        package static let provideMissingValue =
            "fix it on that node. For a file, then run sluice ctl rules reload. For a variable, set it in "
            + "/etc/sluice/sluice.env and restart, or use ${secret:NAME} and sluice ctl secrets set NAME"

        package let stateUnavailable = AlarmType<(rule: String, reason: String)>(
            "rule_state_unavailable", .problem, .rules, about: .rule,
            title: ("A rule cannot store its inputs", "有规则无法存储输入"),
            meaning: (
                "A stateful rule cannot store inputs: there is no quorum or no disk space, or its queue is full.",
                "有状态的规则无法存储输入：集群没有多数派、磁盘空间不足，或队列已满。"
            ),
            remedy: "Check the quorum and the nodes' disks: sluice ctl cluster status"
        ) {
            Wording(
                subject: $0.rule, details: ["rule_id": .text($0.rule)],
                cause: "the rule \($0.rule) is not accepting input: \($0.reason)")
        }

        package let sourceDisconnected = AlarmType<(source: String, reason: String)>(
            "source_disconnected", .problem, .actions, about: .source,
            title: ("A source is disconnected", "有数据源已断开"),
            meaning: (
                "An [MQTT source](../reference/servers.md#sources) cannot connect or subscribe.",
                "MQTT 数据源无法连接或订阅，节点会继续重试。请检查远端 Broker 和连接器。"
            )
        ) {
            Wording(
                subject: $0.source, details: ["source_id": .text($0.source)],
                cause: "the source \($0.source) is disconnected: \($0.reason)",
                next: "check the remote broker and the connector")
        }

        package let incomplete = AlarmType<(node: String, objects: [String], cause: String)>(
            "rules_incomplete", .problem, .rules,
            title: ("A node cannot run some rules", "有节点无法运行部分规则"),
            meaning: (
                "A node cannot run some rules as written, because a secret, a table's column or a schema's "
                    + "field is missing.",
                "此节点无法运行部分规则，例如缺少机密、查找表缺少某列或 Schema 缺少某字段。请在该节点上修复，然后重新加载规则。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node), "objects": .list(Array($0.objects.prefix(10)))], cause: $0.cause,
                next: Self.provideMissingValue)
        }

        package let incompleteOnPeer = AlarmType<(node: String, cause: String)>(
            "peer_rules_incomplete", .problem, .rules, about: .node,
            title: ("Another node cannot run some rules", "另一个节点无法运行部分规则"),
            meaning: (
                "Another node [cannot run](durability.md#a-node-that-cannot-run-an-action) a rule or an action, for "
                    + "example without a variable or a file.",
                "另一个节点无法运行某条规则或某个动作，例如缺少环境变量或文件。请在该节点上修复。"
            )
        ) {
            Wording(
                subject: $0.node, details: ["node": .text($0.node)], cause: $0.cause, next: Self.provideMissingValue)
        }

        package let notLoaded = AlarmType<RuleFileRefusal>(
            "rules_not_loaded", .problem, .rules,
            title: ("Rule files were refused", "规则文件被拒绝"),
            meaning: (
                "Changed rule files were refused. The previous rules stay active.",
                "修改后的规则文件有错误，已被拒绝，原有规则仍然生效。请运行 sluice rules check。"
            ),
            remedy: "Correct the files, and the node loads them by itself: sluice rules check FOLDER"
        ) { refusal in
            switch refusal {
            case .invalid(let errors, let generation):
                Wording(
                    details: ["problems": .list(Array(errors.prefix(10))), "generation": .integer(generation)],
                    cause: "the rule files were refused, the previous rules stay active: \(errors.first ?? "")")
            case .byCluster(let reason, let next, let generation):
                Wording(
                    details: ["generation": .integer(generation)],
                    cause: "the cluster has not accepted this node's rule files; the committed rules stay active: "
                        + reason, next: next)
            }
        }

        package let sourceSessionLost = AlarmType<String>(
            "source_session_lost", .warning, .actions, about: .source,
            title: ("A source's session was lost", "有数据源的会话已丢失"),
            meaning: (
                "The other broker no longer had a source's session, so messages were lost.",
                "远端 Broker 已丢失 MQTT 数据源的会话，断开期间发布的消息已丢失。请在该 Broker 上启用持久化，并检查会话过期时间。"
            ),
            quietMinutes: 10
        ) { source in
            Wording(
                subject: source, details: ["source_id": .text(source)],
                cause: "the remote broker had lost the session of the source \(source), "
                    + "so the messages published while it was disconnected are missing",
                next: "enable persistence at that broker, and check its session expiry")
        }

        package let removed = AlarmType<String>(
            "rule_removed", .warning, .rules, about: .removedRule,
            title: ("A removed rule has undelivered rows", "已删除的规则仍有未投递的记录"),
            meaning: (
                "A removed stateful rule has [undelivered rows](../reference/rule-state.md#failures-and-edits). To "
                    + "deliver them, add a rule with that id before `state.ttl` ends.",
                "有状态的规则已被删除，其最后的记录还没有动作接收。请重新定义同一 ID 的规则。"
            )
        ) { rule in
            Wording(
                subject: rule, details: ["rule_id": .text(rule)],
                cause: "the removed rule \(rule) has results that no action has received",
                next: "add a rule with that id and keep it until this alarm clears")
        }

        /// `error` is only the name of the last error. Its explanation may quote a payload, which not everybody who
        /// sees alarms may read.
        package let failing = AlarmType<(rule: String, count: Int, error: String, clientID: String, topic: String)>(
            "rule_failing", .warning, .rules, about: .rule,
            title: ("A rule is failing", "有规则执行出错"),
            meaning: (
                "A rule has failed ten times, or its state has [rejected an "
                    + "input](../reference/rule-state.md#rejected-inputs).",
                "该规则多次执行出错，或其状态拒绝了输入。请在规则页面查看最近一次错误。"
            ),
            quietMinutes: 5
        ) { failure in
            let times = failure.count == 1 ? "once" : "\(failure.count) times"
            let client = failure.clientID.isEmpty ? "" : ", client \(failure.clientID)"
            let topic = failure.topic.isEmpty ? "" : ", topic \(failure.topic)"
            return Wording(
                subject: failure.rule,
                details: [
                    "rule_id": .text(failure.rule), "error": .text(failure.error), "clientid": .text(failure.clientID),
                    "topic": .text(failure.topic),
                ],
                cause: "the rule \(failure.rule) has failed \(times), "
                    + "most recently with \(failure.error)\(client)\(topic)",
                next: "sluice ctl rules show \(failure.rule)")
        }

        /// It omits the fault, which has member names of a payload.
        package let payloadsInvalid = AlarmType<InvalidPayloads>(
            "payloads_invalid", .warning, .rules, about: .payloadCheck,
            title: ("Many payloads are invalid", "大量 Payload 无效"),
            meaning: (
                "On this node, ten messages have [failed](dropped-messages.md#invalid-payloads) their topic's format, "
                    + "a validation or a transformation.",
                "多条消息的 Payload 不符合声明的格式或验证规则，或者无法转换。请在“主题”页面查看最近的错误。"
            ),
            quietMinutes: 5
        ) {
            Wording(
                subject: $0.check,
                details: [
                    "id": .text($0.check), "invalid": .integer($0.invalid), "clientid": .text($0.clientID),
                    "topic": .text($0.topic),
                ],
                cause: "\($0.invalid) of \($0.checked) messages were invalid under \($0.title), "
                    + "most recently on \($0.shownTopic)",
                next: "sluice ctl payloads show \($0.check)")
        }

        package let drift = AlarmType<RuleDifference>(
            "rules_drift", .warning, .rules,
            title: ("Rule files differ between nodes", "各节点的规则文件不一致"),
            meaning: (
                "A node's rule files [differ](cluster.md#the-same-files-on-several-nodes) from the active "
                    + "rules or from another node's copy.",
                "某个节点的规则文件与生效的规则或其他节点的文件不一致。请使各节点的文件保持一致。"
            )
        ) { drift in
            let more = drift.objects.count > 1 ? " (first of \(drift.objects.count) differences)" : ""
            return Wording(
                details: [
                    "node": .text(drift.node), "file": .text(drift.file), "hash": .text(drift.hash),
                    "in_force": .text(drift.activeHash ?? "none"), "objects": .list(Array(drift.objects.prefix(10))),
                ], cause: drift.reason + more, next: drift.next)
        }
    }
}

package enum RuleFileRefusal: Sendable {
    case invalid(errors: [String], generation: Int)
    case byCluster(reason: String, next: String?, generation: Int)
}

/// The client and the topic are those of the last invalid message. `shownTopic` is shortened and escaped.
package typealias InvalidPayloads = (
    check: String, title: String, invalid: Int, checked: Int, clientID: String, topic: String, shownTopic: String
)

/// `objects` are the ids of all that differ, and the other members describe the first.
package typealias RuleDifference = (
    node: String, objects: [String], file: String, hash: String, activeHash: String?, reason: String, next: String
)

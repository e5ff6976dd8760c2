extension Alarms {
    package struct Cluster: Sendable {
        package let noQuorum = AlarmType<(node: String, stoppedNodes: [String], next: String)>(
            "cluster_no_quorum", .critical, .nodes,
            title: ("The cluster has no quorum", "集群没有多数派"),
            meaning: (
                "For five seconds, the cluster has had no leader, so [changes to rules, users and settings are "
                    + "refused](cluster.md#when-nodes-die).",
                "此节点联系不到 Leader，对规则、设置、用户和成员的更改都会被拒绝。请检查核心节点及其连接。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node), "stopped_nodes": .list($0.stoppedNodes)],
                cause: "\($0.node) sees no quorum of cores: changes to rules, settings, users and members are refused",
                next: $0.next)
        }

        package let sessionsUnavailable = AlarmType<String>(
            "sessions_unavailable", .critical, .nodes,
            title: ("Persistent sessions are refused", "持久会话被拒绝"),
            meaning: (
                "For five seconds, the core nodes have been unable to store sessions, so [persistent sessions are "
                    + "refused](outages.md#without-a-quorum).",
                "会话日志没有 Leader，持久会话及其消息会被拒绝。请启动已宕机的核心节点。"
            )
        ) { node in
            Wording(
                details: ["node": .text(node)],
                cause: "the session log is unavailable: persistent sessions and the messages for them are refused",
                next: "check the cores, their disks and their links; sluice ctl cluster status shows what is wrong")
        }

        package let split = AlarmType<(node: String, otherNodes: [String])>(
            "cluster_split", .critical, .nodes,
            title: ("There is a second cluster", "发现了另一个同名集群"),
            meaning: (
                "[Discovery](cluster.md#discovery) finds a second cluster of the same name. The message says "
                    + "how to merge them.",
                "发现了另一个同名集群，两边的客户端无法互通。请让其中一方的节点离开，再加入另一方。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node), "other_nodes": .list($0.otherNodes)],
                cause: "discovery found a second cluster at \($0.otherNodes.first ?? ""), "
                    + "whose clients cannot reach those of \($0.node)",
                next: "choose the cluster whose sessions to keep; on the other's nodes: sluice ctl cluster leave,"
                    + " then sluice ctl cluster join <Node> and sluice ctl cluster discovery enable")
        }

        package let excluded = AlarmType<(node: String, reason: String)>(
            "cluster_excluded", .critical, .nodes,
            title: ("The node was removed from its cluster", "节点已被移出集群"),
            meaning: (
                "The node was removed from its cluster, or left out by a recovery. Join it again.",
                "此节点已被移出集群，不再接受客户端。请在此节点上运行 sluice ctl cluster join。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node)],
                cause: "the cluster has excluded \($0.node), which accepts no clients: \($0.reason)",
                next: "sluice ctl cluster join <Node>")
        }

        package let nodeDown = AlarmType<(member: String, observer: String)>(
            "node_down", .problem, .nodes, about: .node,
            title: ("A node is down", "有节点宕机"),
            meaning: (
                "A node has been unreachable for five seconds. This includes the planned stop of a core node.",
                "该节点已宕机或网络不通。请启动它或检查网络；如果它已永久丢失，请将其移出集群。"
            )
        ) {
            Wording(
                subject: $0.member, details: ["node": .text($0.member)],
                cause: "\($0.member) is down, or \($0.observer) cannot reach it",
                next: "start it, or check the network and whether it is paused; "
                    + "if it is permanently lost: sluice ctl cluster force-leave \($0.member)")
        }

        package let nodeUnfit = AlarmType<
            (member: String, acceptsClients: Bool, faults: [String], reason: String, next: String)
        >(
            "node_unfit", .problem, .nodes, about: .node,
            title: ("A node has a fault", "有节点存在故障"),
            meaning: (
                "A node has a [fault](cluster.md#half-broken-nodes) of its disk, threads, links or clock, or "
                    + "is lagging.",
                "该节点的磁盘、连接或时钟有故障，或其数据已落后。只要其他节点能提供服务，它就不接受客户端。请排除故障。"
            )
        ) {
            Wording(
                subject: $0.member, details: ["node": .text($0.member), "faults": .list($0.faults)],
                cause: "\($0.member) \($0.acceptsClients ? "has a fault" : "accepts no clients"): \($0.reason)",
                next: $0.next)
        }

        package let sessionsNotReplicated = AlarmType<String>(
            "sessions_not_replicated", .problem, .nodes,
            title: ("Sessions are on one disk only", "会话只存在于一块磁盘上"),
            meaning: (
                "For ten seconds, only one core node has been a voter of the session log, "
                    + "so sessions and their messages are only on its disk. Keep it running, and check the others.",
                "已确认的消息目前只保存在一个核心节点的磁盘上。请检查其他核心节点。"
            )
        ) { node in
            Wording(
                details: ["node": .text(node)],
                cause: "only one core votes in the session log, so acknowledged messages are only on its disk",
                next: "keep that core running; "
                    + "sluice ctl cluster status shows whether the others are copying or have failed")
        }

        package let sessionLogLagging = AlarmType<String>(
            "session_log_lagging", .warning, .nodes,
            title: ("A core's session store is lagging", "有核心节点的会话存储滞后"),
            meaning: (
                "A core node is more than ten seconds behind the leader. Stop no other core node meanwhile.",
                "某个核心节点的会话存储落后 Leader 超过 10 秒。在它追上之前，请勿停止其他核心节点。"
            )
        ) { node in
            Wording(
                details: ["node": .text(node)],
                cause: "this core's session store is more than 10 seconds behind the leader's",
                next: "stop no other core; check this one's disk, CPU and network; "
                    + "sluice ctl cluster status shows the lag")
        }

        package let nodePaused = AlarmType<(node: String, milliseconds: Int, pauses: String, next: String)>(
            "node_paused", .warning, .nodes,
            title: ("A node keeps being paused", "有节点反复停顿"),
            meaning: (
                "A node was [paused or had no CPU time](cluster.md#slow-machines) at least three times in the last "
                    + "30 seconds, for three seconds in all.",
                "该节点反复停顿或得不到 CPU 时间，其他节点可能误判它已宕机。请为它提供更多 CPU 和内存，或调高 cluster.failure_timeout。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node), "paused_ms": .integer($0.milliseconds)], cause: $0.pauses,
                next: $0.next)
        }

        package let diskSlow = AlarmType<(node: String, milliseconds: Int, next: String)>(
            "disk_slow", .warning, .disk,
            title: ("A core's disk is slow", "有核心节点的磁盘很慢"),
            meaning: (
                "For five seconds, the [syncs](cluster.md#slow-machines) of a core node have taken 250 ms or more. "
                    + "It ends with a fast sync, or after 30 seconds without a write.",
                "该核心节点的磁盘同步很慢，消息确认和选举都会变慢。请换用更快的磁盘，或调高 cluster.failure_timeout。"
            )
        ) {
            Wording(
                details: ["node": .text($0.node), "sync_ms": .integer($0.milliseconds)],
                cause: "the disk of \($0.node) is slow: a synced write takes \($0.milliseconds) ms, "
                    + "which delays acknowledgements and elections",
                next: $0.next)
        }

        package let accessRulesDiffer = AlarmType<(keys: [String], key: String, groups: [[String]])>(
            "access_rules_differ", .problem, .configuration,
            title: ("The nodes' access rules differ", "各节点的授权规则不一致"),
            meaning: (
                "The nodes have different authenticators, authorizers or other [access settings](doctor.md#access-settings), "
                    + "so a client's rights depend on the node that it reaches.",
                "各节点的认证器、授权器或其他访问设置不同，客户端的权限取决于它连接到哪个节点。请统一各节点的配置及其引用的文件。"
            ),
            remedy:
                "Make these keys and their files the same on all nodes, and restart the changed nodes one at a time; "
                + "to compare them: sluice doctor"
        ) {
            let sides = $0.groups.map { $0.joined(separator: ", ") }.joined(separator: "; another on ")
            return Wording(
                details: ["keys": .list($0.keys), "nodes": .list($0.groups.joined().sorted())],
                cause: "a client's rights depend on the node that it reaches: \($0.key) has one setting on \(sides)")
        }

        package let settingsNotApplied = AlarmType<String>(
            "settings_not_in_force", .warning, .configuration,
            title: ("A node has not applied the settings", "有节点尚未应用设置"),
            meaning: (
                "A node has not applied the [settings for all nodes](cluster.md#settings-for-all-nodes).",
                "此节点尚未应用对所有节点生效的设置。请查看其日志，或重启它。"
            ),
            remedy: "Compare the node's configuration file with: sluice ctl conf shared"
        ) { conflicts in
            Wording(
                details: ["problems": .text(conflicts)],
                cause: "cluster settings conflict with this node's configuration file")
        }
    }
}

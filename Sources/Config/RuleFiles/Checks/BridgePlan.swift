import ConfigSchema
import RowQueue
import RuleEngine
package import Sinks

/// Decides which MQTT actions and sources share a connection. All nodes come to the same result. [ADR-0048]
///
/// A source never changes its client id because of another object, since that would abandon its queued messages. An action
/// without a client id joins a source's session if it needs to: for No Local, or so that the connector's will has one connection.
package struct BridgePlan {
    private struct Action {
        let definition: ActionDefinition
        let publication: MQTTPublication
    }

    package private(set) var sessions: [MQTTSessionPlan] = []
    private(set) var problems: [ConfigProblem] = []

    private let definition: RuleSetDefinition
    /// By name.
    private var indexes: [String: Int] = [:]
    /// By index, all that its connection depends on.
    private var contents: [[String]] = []
    /// By id, the session of each action and each source that has one.
    private var places: (actions: [String: Int], sources: [String: Int]) = ([:], [:])
    /// By connector id, the session that has its will.
    private var wills: [String: Int] = [:]

    package init(_ definition: RuleSetDefinition) {
        self.definition = definition
        for source in definition.sources.sorted(by: {
            ($0.source.isEnabled ? 0 : 1, $0.id) < ($1.source.isEnabled ? 0 : 1, $1.id)
        }) {
            add(source)
        }
        let actions = definition.actions.compactMap { action in
            action.publication.map { Action(definition: action, publication: $0) }
        }
        // Those with a client id come first, since the others may join them.
        let enabled = actions.filter(\.definition.isEnabled).sorted {
            ($0.publication.clientID == nil ? 1 : 0, $0.definition.id) < (
                $1.publication.clientID == nil ? 1 : 0, $1.definition.id
            )
        }
        for action in enabled { add(action) }
        for index in sessions.indices { finish(index, enabled) }
    }

    /// Whether No Local keeps the action's messages from the source.
    func preventsEcho(of action: String, at source: MQTTSource) -> Bool {
        source.isNoLocal && places.actions[action] != nil && places.actions[action] == places.sources[source.id]
    }

    // MARK: Sources

    private mutating func add(_ added: SourceDefinition) {
        guard let source = added.source as? MQTTSource else { return }
        let rules = definition.rules.filter { $0.compiled.sources.contains(source.id) }
        let readers = rules.filter(\.isEnabled)
        var member = MQTTSessionPlan.Source(
            source, isRunning: source.isEnabled && !readers.isEmpty,
            mirrorsRetained: readers.contains(where: passesRetain))
        member.isUnread = source.isEnabled && rules.isEmpty && source.fixedClientID == nil
        // A disabled source may be the predecessor of another one with its client id.
        if let known = indexes[source.session], !source.isEnabled,
            !source.connector.canShareSession(of: sessions[known].connector)
        {
            return
        }
        let clientID = source.fixedClientID.map(MQTTSessionPlan.ClientID.fixed) ?? .generated(name: source.name)
        guard
            let index = session(
                source.session, clientID, source.connector, of: added.connectorID, at: source.clientIDNode,
                isCompatible: source.connector.canShareSession)
        else { return }
        sessions[index].sources.append(member)
        places.sources[source.id] = index
        if wills[added.connectorID] == nil || source.fixedClientID != nil { giveWill(of: added.connectorID, to: index) }
        guard member.mirrorsRetained, member.needsBridge, source.connector.bridgeMode == false,
            !source.connector.negotiatesVersion
        else { return }
        problems.append(
            source.node.problem(
                .conflict,
                "before v5 and with bridge_mode: false, updates of retained messages arrive without the retain flag, so the local copies become stale",
                severity: .warning, hint: "remove proto_ver or bridge_mode"))
    }

    /// A rule that tests the flag in its WHERE relies on its meaning before MQTT 5, where only a subscription's first messages
    /// have it.
    private func passesRetain(_ rule: RuleDefinition) -> Bool {
        guard !rule.sql.contains(/(?is)\bwhere\b.*\bretain\b/) else { return false }
        return rule.actions.contains { use in
            let template: String? =
                switch use.kind {
                case .republish(let arguments): if case .template(let text) = arguments.retain { text } else { nil }
                case .action(let id): definition.action(id)?.publication?.retain
                case .console: nil
                }
            return Template.compile(template ?? "").placeholders.contains { placeholder in
                rule.outputs?.contains(placeholder.path.first ?? "") ?? true
            } && (rule.sql.contains("*") || rule.sql.contains("retain"))
        }
    }

    // MARK: Actions

    private mutating func add(_ action: Action) {
        let connector = action.publication.connector
        let connectorID = action.definition.connector?.id ?? ""
        let returning = sourcesWithNoLocal(reachedBy: action)
        let topic = Template.compile(
            action.publication.topic.text ?? "", version: action.definition.version, missing: .empty)
        for (index, source) in returning { sessions[index].sources[source].returnTopics[action.definition.id] = topic }
        var place: Int?
        if let node = action.publication.clientID, let id = node.text {
            place = session(
                connector.session(of: id), .fixed(id), connector, of: connectorID, at: node,
                isCompatible: connector.canUse)
            if let place { giveWill(of: connectorID, to: place) }
        } else if let shared = returning.first {
            place = shared.session
        } else if connector.willAddress != nil {
            // A source's name has no colon.
            let name = "will:\(action.definition.connector?.name ?? action.definition.name)"
            place =
                wills[connectorID]
                ?? session(
                    "will \(connectorID)", .generated(name: name), connector, of: connectorID, at: nil,
                    isCompatible: connector.canUse)
            if let place { giveWill(of: connectorID, to: place) }
        }
        guard let place else { return }
        sessions[place].actions.append(action.definition.id)
        places.actions[action.definition.id] = place
    }

    /// The enabled sources with No Local whose connections the action could use, and whose filters its topic can match.
    /// With another login, the same topic may be another tenant's.
    private func sourcesWithNoLocal(reachedBy action: Action) -> [(session: Int, source: Int)] {
        var tree = FilterTree()
        var hasCandidates = false
        for (index, session) in sessions.enumerated()
        where action.publication.connector.canUse(session.connector) {
            for (position, source) in session.sources.enumerated() where source.definition.isNoLocal && source.isRunning
            {
                tree.add(source.definition.topics, FilterTree.Place(rule: index, filter: position))
                hasCandidates = true
            }
        }
        guard hasCandidates else { return [] }
        var steps = 100_000
        let found = definition.rules.filter { $0.uses(action.definition.id) }.flatMap { rule in
            TopicPattern.patterns(
                action.publication.topic.text ?? "", version: action.definition.version,
                topics: definition.selectedTopics(of: rule))
        }.flatMap { tree.matches($0.isUnknown ? TopicPattern(levels: [.any]) : $0, steps: &steps) }
        return Set(found).map { (session: $0.rule, source: $0.filter) }.sorted { $0 < $1 }
    }

    // MARK: Sessions

    /// - Parameter node: where the client id is written.
    /// - Returns: nil after a problem.
    private mutating func session(
        _ name: String, _ clientID: MQTTSessionPlan.ClientID, _ connector: MQTTConnector, of connectorID: String,
        at node: YAMLNode?, isCompatible: (MQTTConnector) -> Bool
    ) -> Int? {
        guard let index = indexes[name] else {
            indexes[name] = sessions.count
            sessions.append(MQTTSessionPlan(name: name, clientID: clientID, connector: connector))
            contents.append([definition.connector(connectorID)?.content.hash ?? ""])
            return sessions.count - 1
        }
        guard !isCompatible(sessions[index].connector), let node else { return index }
        problems.append(
            node.problem(
                .conflict,
                "another action or source has this client id on the same broker, with another protocol, login, will, clean_start, proxy or TLS setting",
                hint: "use one connector for both, which then share a connection, or give each its own client id"))
        return nil
    }

    private mutating func giveWill(of connectorID: String, to index: Int) {
        wills[connectorID] = wills[connectorID] ?? index
        sessions[index].hasWill = sessions[index].connector.willAddress != nil
    }

    private mutating func finish(_ index: Int, _ actions: [Action]) {
        var session = sessions[index]
        let publications = actions.filter { places.actions[$0.definition.id] == index }.map(\.publication)
        session.staysConnected =
            session.sources.contains(where: \.isRunning) || session.hasWill && !publications.isEmpty
        session.mayUseQoS2 = publications.contains(where: \.mayUseQoS2)
        if case .fixed = session.clientID, session.sources.isEmpty {
            if publications.contains(where: { $0.clientID?.uninterpolated?.contains("${node:") == true }) {
                session.senders = .all
            } else if publications.count == 1, !session.hasWill {
                session.senders = .one
            }
        }
        for case let node? in publications.filter({ $0.clientID != nil }).map(\.unreplicated)
        where session.senders != .all {
            problems.append(Self.lackOfReplication(at: node, session))
        }
        let sources = session.sources.map { source in
            let content = definition.sources.first { $0.id == source.definition.id }?.content.hash ?? ""
            return
                "\(source.definition.id) \(content) \(source.isRunning) \(source.isUnread) \(source.mirrorsRetained) \(source.sharesRetained)"
        }
        session.version =
            DefinitionContent(
                (contents[index] + sources + ["\(session.hasWill) \(session.isIdle)"]).joined(separator: "\n")
            ).number
        sessions[index] = session
    }

    private static func lackOfReplication(at node: YAMLNode, _ session: MQTTSessionPlan) -> ConfigProblem {
        let effect =
            session.senders == .leader
            ? "only the leader has this action's connection, so other nodes' rows stay queued"
            : "each node sends these rows with the same client id, and disconnects the others"
        let alternative = session.sources.isEmpty ? ", or put ${node:name} into clientid" : ""
        return node.problem(
            .conflict, "in a cluster \(effect)", severity: .warning,
            hint: "use buffer.mode: disk and buffer.replicate: auto" + alternative)
    }
}

extension ActionDefinition {
    /// Nil unless it publishes to an MQTT broker.
    var publication: MQTTPublication? { MQTTPublication(configuration, of: sinkType) }
}

extension RuleDefinition {
    fileprivate func uses(_ action: String) -> Bool {
        actions.contains { if case .action(action) = $0.kind { true } else { false } }
    }

    /// The topic filters of FROM.
    var filters: [String] { compiled.topics.compactMap { if case .filter(let filter) = $0 { filter } else { nil } } }
}

extension RuleSetDefinition {
    var mqttSources: [MQTTSource] { sources.compactMap { $0.source as? MQTTSource } }

    /// The enabled MQTT sources that the rule reads.
    func sources(of rule: RuleDefinition) -> [MQTTSource] {
        mqttSources.filter { $0.isEnabled && rule.compiled.sources.contains($0.id) }
    }

    /// What `${topic}` can be, if the statement selects the column as it is.
    func selectedTopics(of rule: RuleDefinition) -> [String] {
        CompiledRule.selectsTopic(ofSQL: rule.compiled.source) ? rule.filters + sources(of: rule).map(\.topics) : []
    }
}

import ConfigSchema
import RuleEngine

/// Finds state that is keyed by a client id which all devices share: that of republished messages, or of a source's.
struct SharedKeyCheck {
    /// Why the client id of a rule's messages does not tell devices apart.
    private struct Cause {
        let description: String
        /// Nil for a source.
        var link: RuleChains.Link?
        /// Whether the topic is the same for all devices too.
        var hasOneTopic = false
    }

    /// Columns that say how a message was sent, and not which device it is about.
    private static let senderColumns: Set = [
        "clientid", "username", "peerhost", "peername", "client_attrs", "qos", "flags", "node", "event", "server",
        "metadata",
    ]

    private let chains: RuleChains
    /// By rule.
    private var causes: [Int: Cause] = [:]

    static func problems(_ chains: RuleChains) -> [ConfigProblem] {
        var check = SharedKeyCheck(chains: chains)
        check.findCauses()
        return check.causes.sorted { $0.key < $1.key }.flatMap { check.problems(of: $0.key, $0.value) }
    }

    // MARK: Messages with one client id

    private mutating func findCauses() {
        for (index, rule) in chains.rules.enumerated() {
            guard let source = rule.compiled.sources.first else { continue }
            causes[index] = Cause(description: "the messages of the source \(source) have no client id")
        }
        // A rule is visited again once it is known to get a shared id, which its `from` may pass on.
        var pending = Array(chains.rules.indices)[...]
        while let rule = pending.popFirst() {
            for link in chains.links[rule] where causes[link.to] == nil {
                guard let cause = cause(of: link) else { continue }
                causes[link.to] = cause
                pending.append(link.to)
            }
        }
    }

    private func cause(of link: RuleChains.Link) -> Cause? {
        func inputs(_ template: String) -> Set<String> {
            chains.origin(of: template, version: link.message.version, in: link.from).inputs
        }
        let first = chains.rules[link.from]
        // A window without keys has merged the devices already.
        guard !first.compiled.hasWindow || chains.origins(of: link.from).grouping != nil else { return nil }
        let topic = inputs(link.message.topic.text ?? "")
        guard !Self.isOneTopic(link.filters) || topic.isDisjoint(with: ["clientid", "topic"]) else { return nil }
        var description = "all messages that the rule \(first.id) publishes have the client id \"\(first.id)\""
        if let sender = link.message.arguments?.from.map(inputs) {
            // A rule for one topic may name its device with a constant.
            let isShared =
                sender.isEmpty
                ? !Self.isOneTopic(first.filters) : causes[link.from] != nil && sender.isSubset(of: Self.senderColumns)
            guard isShared else { return nil }
            description = "the \"from\" of the rule \(first.id) gives all its messages one client id"
        }
        return Cause(description: description, link: link, hasOneTopic: topic.isEmpty)
    }

    private static func isOneTopic(_ filters: [String]) -> Bool {
        filters.count == 1 && !filters[0].contains { $0 == "+" || $0 == "#" }
    }

    // MARK: Keys

    private func problems(of index: Int, _ cause: Cause) -> [ConfigProblem] {
        let rule = chains.rules[index]
        guard let filters = rule.state?.settings.filters ?? rule.gate else { return [] }
        let shared = Self.senderColumns.union(cause.hasOneTopic ? ["alert", "topic"] : ["alert"])
        func isShared(_ key: ValueOrigin) -> Bool { key.inputs.contains("clientid") && key.inputs.isSubset(of: shared) }
        let device = cause.hasOneTopic ? "payload.clientid" : "topic"
        var problems: [ConfigProblem] = []
        func report(_ subject: String, _ node: YAMLNode, _ span: Range<Int>? = nil, write form: String) {
            let message = "\(subject), but \(cause.description), so all devices share one key"
            problems.append(node.warning(.sharedKey, message, hint: hint(form, cause), at: span))
        }
        let origins = chains.origins(of: index)
        for case let key? in [origins.partition, origins.grouping] where isShared(key.origin) {
            let sql = rule.node["sql"] ?? rule.node
            report("\(key.clause) is keyed by the client id", sql, key.span, write: "write \(key.clause) \(device)")
        }
        let form = "select \(device) and set key: \"${\(device)}\""
        for entry in rule.node.entries ?? [] where !entry.value.isNull {
            let isAlarm = entry.name == "silent" || entry.name == "sustained"
            guard isAlarm || ["on_change", "suppress", "throttle"].contains(entry.name) else { continue }
            if let key = entry.value["key"], !key.isNull, let text = key.text {
                guard isShared(chains.origin(of: text, version: filters.version, in: index)) else { continue }
                report("the key of \(entry.name) is the client id", key, write: form)
            } else if isAlarm, cause.hasOneTopic || rule.state?.separatesTopics != true {
                report("\(entry.name) without a key is keyed by the client id", entry.key, write: form)
            }
        }
        return problems
    }

    private func hint(_ form: String, _ cause: Cause) -> String {
        guard let link = cause.link, let arguments = link.message.arguments, arguments.from == nil,
            causes[link.from] == nil,
            !chains.origin(of: "${clientid}", version: link.message.version, in: link.from).inputs.isEmpty
        else { return form }
        let place = "\(link.message.topic.source.name):\(link.message.topic.start.line)"
        return "\(form), or add from: \"${clientid}\" to the republish at \(place)"
    }
}

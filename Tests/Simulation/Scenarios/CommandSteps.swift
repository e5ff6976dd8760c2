import Control
import History
import JSONTree

/// A scenario's steps for the operator's commands. A failed command has the result `error` and `code`.
///
///     on a OPERATION [JSON]           runs a ``ControlOperation`` by its name, and waits for the answer
///     apply a RULE [BYTES]            `rules apply` of a file with one rule that does nothing, and a comment of that size
///     webhooks a POLICY               applies rules on the topic `t`, whose webhooks have this `buffer.replicate`. They send
///                                     `row:PAYLOAD`, `copy:PAYLOAD` for a republished copy, and a window's `count:N`
///     threshold a 80                  applies an alarm for the numbers above it on `t/KEY`, and a running sum. Another
///                                     threshold changes the fingerprints of both
///     received                        has the webhooks' bodies as `requests`, and one for each delivery id as `deliveries`.
///                                     `alert.KEY` and `total.KEY` list a key's `firing`, `resolved` or reason, and its sums
///     rule a NAME SQL…                applies a rule whose webhook gets its rows
///     rows NAME                       has the rows of that rule, one for each delivery id
///     presence a [POLICY]             applies such a rule for the connection events, with this `buffer.replicate`
///     events                          has each client's ``ConnectionEvent/word``s as `deliveries.ID`, and with the repeated
///                                     delivery ids as `requests.ID`
///     receiver down|up [NAME]         whether the webhooks' requests fail and are retried, or only those of that rule
///     join b a | leave b              begins the command on b; the script goes on meanwhile
///     remove c by a                   the same for `force-leave`
///     said b done|refused             how the last command that was begun on the node must have ended
final class CommandSteps {
    private let world: World
    /// By node name.
    private var outcomes: [String: String] = [:]

    init(in world: World) { self.world = world }

    /// - Returns: nil if it is no such step.
    func run(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue? {
        func node(_ index: Int) throws(Violation) -> SimulatedNode { try world.node(labelled: words[index]) }
        switch (verb, words.count) {
        case ("on", 2): return try run(words[1], "{}", on: node(0))
        case ("on", 3...): return try run(words[1], words.dropFirst(2).joined(separator: " "), on: node(0))
        case ("apply", 2): return try apply(words[1], padding: 0, on: node(0))
        case ("apply", 3): return try apply(words[1], padding: world.number(words[2]), on: node(0))
        case ("webhooks", 2): return try applyWebhooks(policy: words[1], on: node(0))
        case ("threshold", 2): return try applyKeyedRules(threshold: world.number(words[1]), on: node(0))
        case ("received", 0): return received
        case ("rule", 3...):
            return try apply(words[1], sql: words.dropFirst(2).joined(separator: " "), policy: "auto", on: node(0))
        case ("rows", 1): return .array(Self.rows(of: words[0], in: deliveries).map { JSONValue($0) ?? .null })
        case ("presence", 1...2):
            let policy = words.count == 2 ? words[1] : "auto"
            return try apply("presence", sql: ConnectionEvent.sql, policy: policy, on: node(0))
        case ("events", 0): return ["deliveries": Self.events(in: deliveries), "requests": Self.events(in: requests)]
        case ("receiver", 1...2) where ["down", "up"].contains(words[0]):
            world.rows.isUnavailable = words[0] == "down"
            world.failingRule = words.dropFirst().first
        case ("join", 2): try begin(ClusterOperations.join, .init(node: node(1).name), on: node(0))
        case ("leave", 1): try begin(ClusterOperations.leave, .init(), on: node(0))
        case ("remove", 3): try begin(ClusterOperations.forceLeave, .init(node: node(0).name), on: node(2))
        case ("said", 2): try world.expect([outcomes[node(0).name] ?? "nothing"], [words[1]])
        default: return nil
        }
        return .null
    }

    private func apply(_ rule: String, padding: Int, on node: SimulatedNode) throws(Violation) -> JSONValue {
        let text = """
            version: 1
            rules: {\(rule): {sql: 'SELECT payload.a AS a FROM "none"', actions: []}}
            # \(world.now) \(String(repeating: "x", count: padding))
            """
        return try apply(file: rule, text, on: node)
    }

    private func apply(file name: String, _ text: String, on node: SimulatedNode) throws(Violation) -> JSONValue {
        let request: JSONValue = ["files": [["path": .string("\(name).yaml"), "text": .string(text)]]]
        return try run(RuleOperations.apply.name, request.text, on: node)
    }

    private static func webhook(_ body: String, policy: String, order: String) -> String {
        """
        {webhook: {url: 'http://receiver0.test/', headers: {content-type: text/plain, x-version: '0'}, \
        body: '\(body)', buffer: {replicate: \(policy)}, order: \(order), \
        retry: {initial: 100ms, max: 1s}, circuit_breaker: {open_for: 1s}}}
        """
    }

    private func apply(_ rule: String, sql: String, policy: String, on node: SimulatedNode) throws(Violation)
        -> JSONValue
    {
        world.scriptedRows = world.scriptedRows ?? []
        let text = """
            version: 1
            rules:
              \(rule):
                sql: >-
                  \(sql)
                actions: [\(Self.webhook(rule + " ${.}", policy: policy, order: "client"))]

            """
        return try apply(file: rule, text, on: node)
    }

    private func applyWebhooks(policy: String, on node: SimulatedNode) throws(Violation) -> JSONValue {
        func webhook(_ body: String) -> String { Self.webhook(body, policy: policy, order: "client") }
        world.scriptedRows = []
        let text = """
            version: 1
            rules:
              row:
                sql: SELECT payload FROM "t"
                actions: [\(webhook("row:${payload}")), {republish: {topic: copy, payload: '${payload}', qos: 2}}]
              copy:
                sql: SELECT payload FROM "copy"
                actions: [\(webhook("copy:${payload}"))]
              count:
                sql: SELECT count(*) AS n FROM "t" GROUP BY tumblingwindow(ss, 2)
                actions: [\(webhook("count:${n}"))]

            """
        return try apply(file: "webhooks", text, on: node)
    }

    private func applyKeyedRules(threshold: Int, on node: SimulatedNode) throws(Violation) -> JSONValue {
        func webhook(_ body: String) -> String { Self.webhook(body, policy: "always", order: "total") }
        world.scriptedRows = world.scriptedRows ?? []
        let text = """
            version: 1
            rules:
              alert:
                sql: SELECT topic(2) AS device, int(payload) AS n FROM "t/+" WHERE n > \(threshold)
                sustained: {key: '${device}', for: 1s, resolve: true}
                actions: [\(webhook("alert:${device}:${alert}:${reason}"))]
              total:
                sql: >-
                  SELECT topic(2) AS device, acc_max(int(payload) - \(threshold)) OVER (PARTITION BY device) AS excess,
                  acc_sum(int(payload)) OVER (PARTITION BY device) AS n FROM "t/+"
                actions: [\(webhook("total:${device}:${n}"))]

            """
        return try apply(file: "keyed", text, on: node)
    }

    /// The bodies that the webhooks have got.
    private var requests: [String] { (world.scriptedRows ?? []).map(\.body) }

    /// The first body of each delivery id.
    private var deliveries: [String] {
        var ids: Set<String> = []
        return (world.scriptedRows ?? []).filter { ids.insert($0.id).inserted }.map(\.body)
    }

    private static func rows(of rule: String, in bodies: [String]) -> [[UInt8]] {
        bodies.filter { $0.hasPrefix(rule + " ") }.map { Array($0.utf8.dropFirst(rule.utf8.count + 1)) }
    }

    private static func events(in bodies: [String]) -> JSONValue {
        ConnectionEvent.byClient(rows(of: "presence", in: bodies).compactMap { ConnectionEvent(json: $0) })
    }

    private var received: JSONValue {
        func byKey(_ rule: String) -> JSONValue {
            let bodies = deliveries.map { $0.split(separator: ":").filter { $0 != "undefined" }.map(String.init) }
            let groups = Dictionary(grouping: bodies.filter { $0.count > 2 && $0[0] == rule }) { $0[1] }
            return .object(groups.mapValues { .array($0.map { .string($0[$0.count - 1]) }) })
        }
        return [
            "requests": .array(requests.map(JSONValue.string)), "deliveries": .array(deliveries.map(JSONValue.string)),
            "alert": byKey("alert"), "total": byKey("total"),
        ]
    }

    private func run(_ name: String, _ request: String, on node: SimulatedNode) throws(Violation) -> JSONValue {
        guard let operation = (ControlOperations.all + NodeHistory.operations).first(where: { $0.name == name }) else {
            throw world.scriptError("no operation \(name)")
        }
        let result = node.perform { plane in
            Result { () throws(ControlError) in
                try operation.run(json: Array(request.utf8), on: plane, node: nil, as: .local("operator"))
            }
        }
        switch result ?? .failure(ControlError(.unreachable, "\(node.name) does not answer")) {
        case .success(let bytes): return JSONValue(bytes) ?? ["error": "the answer is not JSON"]
        case .failure(let error): return ["error": .string(error.message), "code": .string(error.kind.rawValue)]
        }
    }

    private func begin<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, on node: SimulatedNode
    ) {
        outcomes[node.name] = nil
        (node.isMember, node.isBalanced) = (false, false)
        world.spawn { [self] in
            outcomes[node.name] = (try? world.console.run(operation, request, on: node)) == nil ? "refused" : "done"
        }
    }
}

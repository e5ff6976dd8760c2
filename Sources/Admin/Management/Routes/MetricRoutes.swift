import Control
import JSONTree

/// Gauges, counters and rates.
enum MetricRoutes {
    private typealias Figures = ControlOperation<Empty, [String: Int]>

    static let all =
        figures("stats", "gauges", MetricOperations.statistics)
        + figures("metrics", "counters", MetricOperations.counters) + monitor + prometheus

    /// Every node has all retained messages, so their number is not added up.
    private static func total(_ nodes: [[String: Int]]) -> [String: Int] {
        var total: [String: Int] = [:]
        for (name, value) in nodes.joined() {
            total[name] = name.hasPrefix("retained.") ? max(total[name] ?? 0, value) : (total[name] ?? 0) &+ value
        }
        return total
    }

    private static func figures(_ name: String, _ noun: String, _ operation: Figures) -> [Route] {
        [
            .get(
                "/\(name)", "List each node's \(noun), or with aggregate=true their sums",
                query: ["node", .init("aggregate", .boolean)]
            ) { request -> JSONValue in
                let answers = try request.gather(operation, Empty())
                guard try request.boolean("aggregate") == true else {
                    return .array(
                        answers.map {
                            JSONValue.object($0.value.mapValues(JSONValue.integer)).adding(["node": .string($0.node)])
                        })
                }
                return summary(total(answers.map(\.value)), request)
            },
            .get("/nodes/{node}/\(name)", "Show a node's \(noun)") { try $0.gather(operation, Empty())[0].value },
        ]
    }

    private static let monitor: [Route] = ["", "/nodes/{node}"].flatMap { (scope: String) -> [Route] in
        let whose = scope.isEmpty ? "the cluster's" : "a node's"
        return [
            .get(
                "/monitor" + scope, "List \(whose) samples, one per 10 s for up to a day; latest is in seconds",
                query: [.init("latest", .integer)], handler: history),
            .get("/monitor_current" + scope, "Show \(whose) rates and gauges", handler: current),
        ]
    }

    private static let prometheus = PrometheusPage.allCases.filter { $0 != .own }.map { page in
        Route.raw(.get, "", page.summary, .read, query: ["mode"]) {
            try page.reply($0.plane, mode: $0.string("mode"))
        }
        .with(\.path, page.path).with(\.contentType, "text/plain")
    }

    private static func history(_ request: APIRequest) throws -> [[String: Int]] {
        let seconds = try request.integer("latest", in: 1...1 << 32) ?? 86_400
        let samples = try request.gather(MetricOperations.history, .init(seconds: seconds)).flatMap(\.value)
        return Dictionary(grouping: samples, by: \.time).sorted { $0.key < $1.key }.map {
            total($0.value.map(\.values) + [["time_stamp": $0.key]])
        }
    }

    private static func current(_ request: APIRequest) throws -> JSONValue {
        let nodes = try request.gather(MetricOperations.current, Empty()).map(\.value)
        let gauges = total(nodes.map(\.gauges))
        var values = [
            "connections": "connections", "live_connections": "live_connections", "subscriptions": "subscriptions",
            "topics": "topics",
            "shared_subscriptions": "subscriptions.shared", "retained_msg_count": "retained",
        ].mapValues { gauges[$0 + ".count"] ?? 0 }
        for name in ["received", "sent", "dropped"] {
            values[name + "_msg_rate"] = Int(nodes.reduce(0) { $0 + ($1.rates[name] ?? 0) }.rounded())
        }
        if request.node != nil { values["node_uptime"] = nodes[0].uptimeMs }
        return summary(values, request)
    }

    private static func summary(_ values: [String: Int], _ request: APIRequest) -> JSONValue {
        var summary = JSONValue.object(values.mapValues(JSONValue.integer))
        summary["missing_nodes"] = request.missingNodes.map { .array($0.map(JSONValue.string)) }
        return summary
    }
}

/// EMQX's shape of an object's counters: their sums, and each node's.
struct NodeMetrics: ControlMessage {
    struct Node: ControlMessage {
        var node: String
        var metrics: [String: Double]
    }

    var id: String?
    var status: String?
    var metrics: [String: Double]
    var nodeMetrics: [Node]
    var missingNodes: [String]?

    init(id: String, _ nodes: [Node], _ request: APIRequest) {
        self.id = id
        metrics = nodes.reduce(into: [:]) { $0.merge($1.metrics, uniquingKeysWith: +) }
        nodeMetrics = nodes
        missingNodes = request.missingNodes
    }
}

extension NodeMetrics.Node {
    /// - Parameter rateNames: of the current, the highest and the five-minute rate.
    init(
        _ node: String, _ counters: [String: Int], _ rates: Rates,
        rateNames: [String] = ["rate", "rate_max", "rate_last5m"]
    ) {
        let values = [rates.current, rates.max, rates.average].map { ($0 * 100).rounded() / 100 }
        self.init(node: node, metrics: counters.mapValues(Double.init).merging(zip(rateNames, values)) { $1 })
    }
}

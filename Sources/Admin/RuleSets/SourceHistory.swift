import Buffers
import ConfigSchema
import JSONTree

/// What a node's sources may have left at other brokers: the file `sources.json` of the data directory. A persistent session
/// keeps a subscription until it is unsubscribed, also if the source was edited while the node was down.
struct SourceHistory {
    /// Earlier ones of each session.
    private static let maxFilters = 16
    /// Beyond it, the sources that no longer exist are forgotten.
    private static let maxSources = 1024

    /// Part of the client ids of a node without a cluster.
    let instance: UInt32
    private let path: String
    /// By session, oldest first.
    private var filters: [String: [String]] = [:]
    private var isStored: Bool

    /// A missing or damaged file gives a new instance.
    init(directory: String) {
        path = directory + "/sources.json"
        let stored = FileReading.bytes(ofFile: path).flatMap { JSONValue($0) }
        let known = stored?["instance"]?.string.flatMap { UInt32($0, radix: 16) }
        instance = known ?? .random(in: 0...UInt32.max)
        isStored = known != nil
        filters = stored?["filters"]?.members?.mapValues { $0.items?.compactMap(\.string) ?? [] } ?? [:]
    }

    /// With the current ones.
    func filters(of session: String) -> [String] { filters[session] ?? [] }

    /// - Parameter current: the filters by session.
    mutating func record(_ current: [String: [String]]) throws(WholeFile.Failure) {
        var next = filters.count > Self.maxSources ? filters.filter { current[$0.key] != nil } : filters
        for (id, wanted) in current where !wanted.isEmpty {
            next[id] = next[id, default: []].filter { !wanted.contains($0) }.suffix(Self.maxFilters) + wanted
        }
        guard next != filters || !isStored else { return }
        let json: JSONValue = [
            "instance": .string(String(instance, radix: 16)),
            "filters": .object(next.mapValues { .array($0.map(JSONValue.string)) }),
        ]
        filters = next
        try WholeFile.write(Array(json.text.utf8), to: path)
        isStored = true
    }
}

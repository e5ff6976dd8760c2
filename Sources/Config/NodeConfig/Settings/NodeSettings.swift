package import ConfigSchema

package struct NodeSettings: Sendable {
    package enum Role: String, Sendable, CaseIterable { case core, replicant }

    /// `name@host`.
    package var name: String
    /// Nil: the node makes one at its first start.
    package var cookie: SecretString?
    package var role: Role
    package var dataDirectory: String
    /// Nil: one per core.
    package var shards: Int?
    package var wakeupWindow: Duration

    init(_ keys: KeySection) {
        name = keys.declare(
            "name",
            FieldType.string.limited("a name such as sluice@127.0.0.1") {
                let parts = $0.split(separator: "@", omittingEmptySubsequences: false)
                return parts.count == 2 && $0.utf8.count < 256
                    && parts.allSatisfy {
                        !$0.isEmpty
                            && $0.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.:".contains($0)) }
                    }
            }, default: "sluice@127.0.0.1", doc: "Name and host, unique in the cluster.")
        cookie = keys.declare(
            "cookie", .secret, doc: "The cluster's shared secret; if unset, generated at the node's first start.")
        role = keys.declare(
            "role", FieldType<Role>.choice, default: .core,
            doc:
                "A `core` node stores the cluster state and votes on it; a `replicant` follows the core nodes and can join or leave at any time."
        )
        dataDirectory = keys.declare(
            "data_dir", .nonEmptyString, default: "data",
            doc: "The data directory. A relative path is resolved against the configuration file's directory.")
        shards =
            keys.declare(
                "shards",
                FieldType<Limit<Int>>.scalar(
                    "auto or a number from 1 to 32", show: { $0.finite.map { "\($0)" } ?? "auto" }
                ) {
                    text, scalar in
                    if text == "auto" { return .infinity }
                    guard case .int(let count) = scalar, (1...32).contains(count) else { return nil }
                    return .at(Int(count))
                }, default: .infinity, emqx: .absent,
                doc: "Event loops, each with its own connections; `auto` is one per CPU."
            ).finite
        wakeupWindow = keys.declare(
            "wakeup_window", .duration(.zero ... .milliseconds(2)), default: .microseconds(200), emqx: .absent,
            doc:
                "While many clients each send rarely, a shard wakes at most once per interval. That saves CPU and adds up to this much latency; 0 turns it off."
        )
    }
}

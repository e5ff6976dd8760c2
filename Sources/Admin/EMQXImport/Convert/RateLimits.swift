import ConfigSchema
import EMQXSyntax

/// The rates of a `limiter`, the node's or a listener's, under the keys of Sluice's listeners. [EMQX emqx_limiter_schema]
struct RateLimits {
    /// By Sluice's key, the paths in a `limiter` from the newest spelling to the oldest.
    private static let spellings: KeyValuePairs<String, [String]> = [
        "max_conn_rate": ["max_conn_rate", "connection.rate"],
        "total_messages_rate": ["messages_rate", "messages.rate", "message_in.rate"],
        "total_bytes_rate": ["bytes_rate", "bytes.rate", "bytes_in.rate"],
        "messages_rate": ["client.messages.rate", "client.message_in.rate"],
        "bytes_rate": ["client.bytes.rate", "client.bytes_in.rate"],
    ]

    private var rates = Setting.map()

    /// Takes the node's limiters out of the source. From EMQX 5.9 on, the key is `mqtt.limiter`.
    init(takingFrom context: ImportContext) {
        let limiters = [
            ("limiter", context.source.take("limiter")), ("mqtt.limiter", context.source["mqtt"]?.take("limiter")),
        ]
        for case (let name, let limiter?) in limiters where !limiter.isBlank {
            let draft = Draft(name, limiter, context)
            if add(limiter, below: "", draft) {
                draft.changes.append("Its rates apply to each listener separately, not to their sum.")
            }
            draft.accept()
        }
    }

    /// Replaces a listener's `limiter` by rates, and lowers its rates to the node's.
    func apply(to listener: inout Setting, _ draft: Draft) {
        var all = self
        if let limiter = listener.take("limiter") { all.add(limiter, below: "limiter.", draft) }
        for (key, rate) in all.rates.entries { Self.lower(&listener[key], to: rate) }
    }

    /// - Returns: whether it has a finite rate.
    @discardableResult
    private mutating func add(_ limiter: Setting, below prefix: String, _ draft: Draft) -> Bool {
        var isLimited = false
        for (key, paths) in Self.spellings {
            let found = paths.lazy.compactMap { path in limiter.at(path).map { (path, $0) } }.first
            guard let (path, rate) = found, rate.text != "infinity" else { continue }
            guard Self.perSecond(rate) != nil else {
                draft.omit(prefix + path, "It is not a rate such as 1000/s or 1MB/s.", at: rate.place)
                continue
            }
            Self.lower(&rates[key], to: rate)
            isLimited = true
        }
        for name in ["delivery_messages", "delivery_bytes", "subscribes"] {
            guard let rate = limiter[name + "_rate"], rate.text != "infinity" else { continue }
            draft.omit("\(prefix)\(name)_rate", "Sluice has no such limit.", at: rate.place)
        }
        return isLimited
    }

    private static func lower(_ current: inout Setting?, to rate: Setting) {
        if (perSecond(rate) ?? .infinity) < (current.flatMap(perSecond) ?? .infinity) { current = rate }
    }

    /// An amount without a time is per second.
    private static func perSecond(_ rate: Setting) -> Double? {
        (Units.byteRate(rate.text) ?? Units.byteRate(rate.text + "/s"))?.perSecond
    }
}

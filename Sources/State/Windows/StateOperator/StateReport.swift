import RuleEngine

internal import Buffers

/// A rule's state, for people. Times are milliseconds since 1970.
package struct StateReport: Sendable {
    package struct Entry: Sendable {
        /// A text as it is; any other key as JSON.
        package let key: String
        package let status: KeyStatus
        package let since: Int64?
        /// When its window closes, or its alarm fires or reminds.
        package let due: Int64?
        /// JSON: the next window's aggregates, an alarm's latest row, or the values of the analytic functions.
        package let values: String
    }

    package let clock: Int64
    package let keys: Int
    package let bytes: Int
    package let counters: StateCounters
    package private(set) var openWindows = 0
    package private(set) var pending = 0
    package private(set) var firing = 0
    /// Without the keys of filters, which are stored as digests.
    package private(set) var entries: [Entry] = []

    init(_ state: StateOperator) {
        clock = state.now
        keys = state.keyCount
        bytes = state.stateBytes
        counters = state.counters
    }

    mutating func list(_ context: OperatorContext, _ logics: [any KeyLogic], key wanted: String?, limit: Int) {
        var found: [KeyStatus: [(logic: any KeyLogic, slot: Int)]] = [:]
        for logic in logics {
            for slot in logic.keys.slots {
                let description = logic.describe(slot)
                openWindows += description.openWindows
                if description.status == .pending { pending += 1 }
                if description.status == .firing { firing += 1 }
                guard found[description.status]?.count ?? 0 < limit else { continue }
                if wanted.map({ Self.isNamed($0, slot, in: logic, context) }) ?? true {
                    found[description.status, default: []].append((logic, slot))
                }
            }
        }
        for status in KeyStatus.allCases {
            let listed = (found[status] ?? []).prefix(limit - entries.count).map { logic, slot in
                let description = logic.describe(slot)
                return Entry(
                    key: Self.name(of: slot, in: logic, context), status: status, since: description.since,
                    due: description.due, values: Self.json(description.values, context))
            }
            entries += listed.sorted { ($0.key, $0.since ?? 0) < ($1.key, $1.since ?? 0) }
        }
    }

    static func name(of slot: Int, in logic: any TimedKeys, _ context: OperatorContext) -> String {
        text(ofKey: logic.devicePair(of: slot) ?? logic.key(of: slot), context)
    }

    /// A pair of ``DeviceKeys`` also answers to its client, and to the topics of its device.
    static func isNamed(_ wanted: String, _ slot: Int, in logic: any TimedKeys, _ context: OperatorContext) -> Bool {
        guard name(of: slot, in: logic, context) != wanted else { return true }
        guard let devices = context.devices, let pair = logic.devicePair(of: slot) else { return false }
        let client = DeviceKeys.client(of: pair)
        let device = Array(wanted.utf8).withUnsafeBytes { String(decoding: devices.device(in: $0), as: UTF8.self) }
        return text(ofKey: client, context) == wanted
            || text(ofKey: Bytes(rebasing: pair.dropFirst(client.count)), context) == device
    }

    /// A text as it is; any other key as JSON.
    private static func text(ofKey bytes: Bytes, _ context: OperatorContext) -> String {
        var input = StoredReader(bytes)
        if input.byte() == Value.Kind.string.rawValue, case let text = ValueCodec.text(&input), input.isAtEnd {
            return String(decoding: text, as: UTF8.self)
        }
        return json({ () throws(EvaluationError) in try ResultEvent.key(bytes, in: context.arena) }, context)
    }

    /// A value that cannot be shown is replaced by the reason.
    private static func json(_ value: () throws(EvaluationError) -> Value, _ context: OperatorContext) -> String {
        context.arena.reset()
        let output = context.scratch
        output.removeAll()
        do throws(EvaluationError) { try JSON.append(try value(), to: output, undefinedAs: .null) } catch {
            return "\"\(error.name)\""
        }
        return output.count <= 4096 ? output.description : "\"more than 4 KB\""
    }
}

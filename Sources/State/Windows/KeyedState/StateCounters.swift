package import RuleEngine

internal import Buffers

/// Why a rule's state does not take an input.
package enum StateRejection: String, CaseIterable, Sendable {
    case late = "late_event"
    case future = "future_event"
    case limit = "state_limit"

    func error(_ reason: String) -> EvaluationError { .rejected(name: rawValue, reason: reason) }
}

/// What a rule's state has counted since it began.
package struct StateCounters: Sendable {
    /// In ``rejected``: the statement raised.
    package static let failed = "failed"

    package internal(set) var inputs = 0
    package internal(set) var results = 0
    /// By ``StateRejection``.
    package internal(set) var rejected: [String: Int] = [:]
    /// The rows that filters have held back.
    package internal(set) var held: [GateVerdict: Int] = [:]

    package init() {}

    init(_ input: inout StoredReader) {
        inputs = input.integer()
        results = input.integer()
        for (name, count) in input.list({ ($0.text(), $0.integer(Int.self)) }) {
            if let verdict = GateVerdict(rawValue: name) { held[verdict] = count } else { rejected[name] = count }
        }
    }

    func append(to output: OutputBuffer) {
        output.append(littleEndian: inputs)
        output.append(littleEndian: results)
        let named = rejected.map { ($0.key, $0.value) } + held.map { ($0.key.rawValue, $0.value) }
        output.append(list: named.sorted { $0.0 < $1.0 }) { name, count in
            output.append(counted: name)
            output.append(littleEndian: count)
        }
    }
}

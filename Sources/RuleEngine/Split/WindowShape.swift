/// An input has the keys, an argument for each aggregate, with ``hasTime`` the time, and with ``hasTrigger`` whether it gives
/// a row. The output statement reads the columns of ``Property``, then the keys, then the aggregates.
package struct WindowShape: Sendable {
    package enum Property: Int, CaseIterable { case start, end, isPartial, count }

    package struct Aggregate: Sendable {
        package let function: StateFunction
        package let span: Range<Int>
        /// Of a percentile.
        package var fraction = 0.5
        /// The aggregate that stores its values. Percentiles of one argument share them.
        package var owner: Int
    }

    package let kind: WindowKind
    package let keyCount: Int
    /// Without `count(*)`, which every window has, so that adding it keeps the state.
    package var aggregates: [Aggregate] = []
    /// The numbers of the output statement's columns that hold payloads.
    package var payloadColumns: Set<Int> = []
    package var hasTime = false
    package var hasTrigger = false
    /// With FOREACH the operator checks the types, so that one bad element does not fail the others.
    package var isOfElements = false

    /// Part of the fingerprint.
    package var layout: String {
        "\(kind.layout) \(keyCount) \(hasTime) " + aggregates.map(\.function.rawValue).joined(separator: " ")
            + (hasTrigger ? " trigger" : "")
    }

    /// Raises for an argument or a time of the wrong type.
    /// - Parameter first: the index of the input's first value.
    package func check(_ values: RowList, from first: Int) throws(EvaluationError) {
        guard !isOfElements else { return }
        for index in aggregates.indices {
            let value = values[first + keyCount + index]
            switch value.kind {
            case .undefined, .null, .integer, .float: continue
            default: try aggregates[index].function.check(value)
            }
        }
        guard hasTime, case let time = values[first + keyCount + aggregates.count], time.kind != .integer,
            time.kind != .float
        else { return }
        throw .badArgument(function: "window.time", reason: "takes milliseconds since 1970, not \(time.kind)")
    }
}

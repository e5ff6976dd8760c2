import RuleEngine

internal import Buffers

/// How the values that an ``InputStatement`` gives become the key and the values of a ``StateInput``. It is stored.
struct InputLayout: Sendable {
    enum Key: Sendable {
        /// So many values at the start.
        case values(Int)
        /// A template over the row; nil for the event's client.
        case alarm(Template?)
        /// The event's topic, or its client if it has none.
        case topic
    }

    let key: Key
    let row: InputStatement.Row
    /// The number of values of each input.
    let width: Int
    /// That of the window which takes the inputs.
    var window: WindowShape?

    private var rowIndex: Int { width - (row == .silent || row == .sustained ? 2 : 1) }

    /// Appends the key and the values, each counted.
    /// - Parameter first: the index of the input's first value.
    func append(
        _ values: RowList, from first: Int, _ source: InputSource, _ templates: TemplateContext, to output: OutputBuffer
    ) throws(EvaluationError) {
        try window?.check(values, from: first)
        var next = first
        try output.appendCounted { () throws(EvaluationError) in
            switch key {
            case .values(let count):
                next += count
                for index in first..<next { ValueCodec.append(values[index], to: output) }
            case .alarm(let template):
                let text = try template?.bytes(row: values[first + rowIndex], context: templates)
                ValueCodec.append(.string(text ?? source.clientID), to: output)
            case .topic: ValueCodec.append(.string(source.topic.isEmpty ? source.clientID : source.topic), to: output)
            }
        }
        output.appendCounted {
            let last = first + rowIndex
            for index in next..<last { ValueCodec.append(values[index], to: output) }
            guard row != .none else { return }
            ValueCodec.append(values[last], to: output)
            guard row != .plain, case let reading = values[last + 1], !reading.isUndefined else { return }
            ValueCodec.append(reading, to: output)
        }
    }
}

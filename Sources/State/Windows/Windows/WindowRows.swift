import RuleEngine

internal import Buffers

/// One window of one key.
struct WindowValues {
    let key: Bytes
    let start: Int64
    let end: Int64
    let count: Int
    /// An aggregate's result, by its index.
    let aggregate: (Int) throws(EvaluationError) -> Value
}

/// Makes the rows of windows.
final class WindowRows {
    /// Milliseconds between two reports of a `collect` that is too large. A sliding window would have one for each message.
    private static let sizeReportInterval: Int64 = 60_000

    let traces: WindowTraces
    private var nextSizeReport: Int64 = 0
    private let context: OperatorContext
    private let shape: WindowShape
    private let output: CompiledRule
    private let event: OperatorEvent
    private let buffer = OutputBuffer()

    init(_ shape: WindowShape, output: CompiledRule, _ context: OperatorContext) {
        self.context = context
        self.shape = shape
        self.output = output
        traces = WindowTraces(context)
        event = OperatorEvent(
            count: WindowShape.Property.allCases.count + shape.keyCount + shape.aggregates.count,
            payloadColumns: shape.payloadColumns)
        event.declaration = context.payloads?.commonFormat
    }

    /// Adds the window's row or its error to the results, unless HAVING is false.
    /// - Parameters:
    ///   - isCutShort: the window lacks inputs for another reason than the rule's start or end.
    ///   - source: of the input that has completed it.
    ///   - note: from ``traces``.
    func emit(
        _ window: WindowValues, at time: Int64, isCutShort: Bool = false, revision: Int? = nil,
        source: Bytes = Bytes(start: nil, count: 0), note: StateNote?
    ) {
        var note = note
        if context.ending != .none, isCutShort || window.end > context.clock.now { note?.ending = context.ending }
        guard context.windowFilter?(span(of: window)) ?? true else { return }
        var anonymous = Bytes(start: nil, count: 0)
        do throws(EvaluationError) {
            let clock = context.clock
            let isPartial =
                window.start < clock.startedAt || window.end > clock.now
                || window.count == 0 && window.start < clock.resumedAt
            try evaluate(window, isPartial: isPartial || isCutShort, at: time)
            anonymous = try InputSource.anonymous(source, in: context.arena)
            guard try context.evaluate(output, event, at: time) else {
                if let note { context.notes.add(note.changed(to: .noRow)) }
                return
            }
            var row = context.rows[0]
            if let revision {
                let added = [
                    Member(key: Value.string("revision").bytes, value: .integer(revision)),
                    Member(key: Value.string("partial").bytes, value: .boolean(isPartial || isCutShort)),
                ]
                // A field of the same name wins.
                row = try context.arena.object(added + row.members)
            }
            try context.emit(row, at: time, key: window.key, source: anonymous, note: note)
        } catch {
            buffer.removeAll()
            for value in event.values.suffix(shape.aggregates.count) { ValueCodec.append(value, to: buffer) }
            context.reject(error, at: time, key: window.key, source: anonymous, values: buffer.bytes, row: note)
        }
    }

    /// The aggregates by their text, for a report.
    func summary(_ window: WindowValues) throws(EvaluationError) -> Value {
        var members = [Member(key: Value.string("count(*)").bytes, value: .integer(window.count))]
        for (index, aggregate) in shape.aggregates.enumerated() {
            guard case let value = try window.aggregate(index), !value.isUndefined else { continue }
            let name = context.name(of: aggregate.function, number: index, at: aggregate.span, in: output)
            members.append(Member(key: try context.arena.string(name).bytes, value: value))
        }
        return try context.arena.object(members)
    }

    private func span(of window: WindowValues) -> Range<Int64> {
        switch shape.kind {
        case .aligned, .session: window.start..<max(window.start, window.end)
        case .sliding, .count: window.start..<max(window.start, window.end) + 1
        }
    }

    private func evaluate(_ window: WindowValues, isPartial: Bool, at time: Int64) throws(EvaluationError) {
        for index in event.values.indices { event.values[index] = .undefined }
        event.values[WindowShape.Property.start.rawValue] = .integer(Int(window.start))
        event.values[WindowShape.Property.end.rawValue] = .integer(Int(window.end))
        event.values[WindowShape.Property.isPartial.rawValue] = .boolean(isPartial)
        event.values[WindowShape.Property.count.rawValue] = .integer(window.count)
        let firstKey = WindowShape.Property.allCases.count
        var keys = StoredReader(window.key)
        for index in 0..<shape.keyCount {
            event.values[firstKey + index] = try ValueCodec.read(&keys, in: context.arena)
        }
        for index in shape.aggregates.indices {
            do throws(EvaluationError) {
                event.values[firstKey + shape.keyCount + index] = try window.aggregate(index)
            } catch {
                guard error == ListedValues.tooLarge else { throw error }
                guard time >= nextSizeReport else { continue }
                nextSizeReport = time + Self.sizeReportInterval
                let none = Bytes(start: nil, count: 0)
                context.reject(error, at: time, key: window.key, source: none, values: none)
            }
        }
    }
}

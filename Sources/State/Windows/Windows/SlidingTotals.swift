import RuleEngine

internal import Buffers

/// The aggregates over one key's ``InputLog``. They are derived from it, and are in no checkpoint.
///
/// Fixed aggregates use two stacks: one record for all newer inputs, and for each older input a record of it and the older
/// inputs after it. When the older ones run out, all inputs become older ones. So each input is added twice, whatever the
/// window's length, and nothing is ever subtracted.
final class SlidingTotals {
    /// How the aggregates of a window are kept.
    final class Layout {
        enum Aggregate {
            case fixed(FixedAggregate)
            /// `first_value` and `last_value`, as the least or greatest position that has a value.
            case edge(FixedAggregate)
            case distinct, sorted, collect
        }

        let shape: WindowShape
        private(set) var aggregates: [Aggregate] = []
        private(set) var recordSize = 0
        /// About what the totals take for each input.
        private(set) var bytesPerInput = 0
        let buffer = OutputBuffer()
        fileprivate var entries: [InputLog.Entry] = []
        fileprivate var records: [UnsafeRawPointer] = []

        init(_ shape: WindowShape) {
            self.shape = shape
            for (index, aggregate) in shape.aggregates.enumerated() {
                let function = aggregate.function
                let edge: StateFunction? = function == .firstValue ? .min : function == .lastValue ? .max : nil
                if let fixed = FixedAggregate(edge ?? function, offset: recordSize) {
                    aggregates.append(edge == nil ? .fixed(fixed) : .edge(fixed))
                    recordSize += fixed.size
                } else {
                    aggregates.append(
                        function == .collect ? .collect : function == .countDistinct ? .distinct : .sorted)
                    if aggregate.owner == index, function != .collect { bytesPerInput += 32 }
                }
            }
            bytesPerInput += recordSize
        }
    }

    private let layout: Layout
    /// The record of the newer inputs, and then those of the older ones, the oldest input's last.
    private let records: OutputBuffer
    /// By aggregate, like the next.
    private var distinct: [Int: [KeyDigest: Int]] = [:]
    private var sorted: [Int: [Value]] = [:]

    init(_ layout: Layout, of log: InputLog, key: Bytes, in store: ChunkStore, _ arena: Arena) throws(EvaluationError) {
        self.layout = layout
        records = OutputBuffer(capacity: max(16, layout.recordSize))
        appendRecord(copying: nil)
        try log.forEach(of: key, in: store) { entry throws(EvaluationError) in
            let arguments = try WindowInput(entry.arguments, layout.shape, in: arena).arguments
            add(arguments, at: entry.position, toRecordAt: 0)
            update(arguments, by: 1, keepsOrder: false)
        }
        for index in sorted.keys { sorted[index]?.sort(by: ListedValues.precedes) }
    }

    func add(_ arguments: UnsafeMutableBufferPointer<Value>, at position: Int) {
        add(arguments, at: position, toRecordAt: 0)
        update(arguments, by: 1, keepsOrder: true)
    }

    /// - Parameter log: still has the input.
    func remove(_ first: InputLog.Entry, of log: InputLog, key: Bytes, in store: ChunkStore, _ arena: Arena)
        throws(EvaluationError)
    {
        let size = layout.recordSize
        if layout.bytesPerInput > size {
            update(try WindowInput(first.arguments, layout.shape, in: arena).arguments, by: -1, keepsOrder: true)
        }
        guard size > 0 else { return }
        if records.count == size {
            layout.entries.removeAll(keepingCapacity: true)
            try log.forEach(of: key, in: store) { layout.entries.append($0) }
            records.removeAll()
            appendRecord(copying: nil)
            for entry in layout.entries.reversed() {
                appendRecord(copying: records.count - size)
                add(
                    try WindowInput(entry.arguments, layout.shape, in: arena).arguments, at: entry.position,
                    toRecordAt: records.count - size)
            }
        }
        records.truncate(to: records.count - size)
    }

    func result(_ index: Int, of log: InputLog, key: Bytes, in store: ChunkStore, _ arena: Arena)
        throws(EvaluationError) -> Value
    {
        let aggregate = layout.shape.aggregates[index]
        func argument(_ entry: InputLog.Entry) throws(EvaluationError) -> Value {
            try WindowInput(entry.arguments, layout.shape, in: arena).arguments[index]
        }
        switch layout.aggregates[index] {
        case .fixed(let fixed): return try result(of: fixed, arena)
        case .edge(let fixed):
            let position = try result(of: fixed, arena)
            return position.isUndefined
                ? position : try argument(InputLog.entry(at: position.integer, of: key, in: store))
        case .distinct: return .integer(distinct[index]?.count ?? 0)
        case .sorted: return try ListedValues.percentile(aggregate, of: sorted[aggregate.owner] ?? [])
        case .collect:
            var values: [Value] = []
            layout.buffer.removeAll()
            try log.forEach(of: key, in: store) { entry throws(EvaluationError) in
                guard case let value = try argument(entry), !value.isMissing else { return }
                values.append(value)
                ValueCodec.append(value, to: layout.buffer)
                guard layout.buffer.count <= ListedValues.maxCollectedBytes else { throw ListedValues.tooLarge }
            }
            return try arena.array(values)
        }
    }

    private func result(of fixed: FixedAggregate, _ arena: Arena) throws(EvaluationError) -> Value {
        guard let first = records.bytes.baseAddress else { return .undefined }
        layout.records.removeAll(keepingCapacity: true)
        if records.count > layout.recordSize { layout.records.append(first + records.count - layout.recordSize) }
        layout.records.append(first)
        return try fixed.result(of: layout.records, in: arena)
    }

    /// - Parameter offset: of the record to copy; nil for an empty one.
    private func appendRecord(copying offset: Int?) {
        let size = layout.recordSize
        records.reserve(size)
        if let offset, let first = records.bytes.baseAddress {
            records.writePointer.copyMemory(from: first + offset, byteCount: size)
        } else {
            records.writePointer.initializeMemory(as: UInt8.self, repeating: 0, count: size)
        }
        records.advance(size)
    }

    private func add(_ arguments: UnsafeMutableBufferPointer<Value>, at position: Int, toRecordAt offset: Int) {
        let record = records.writePointer - records.count + offset
        for index in arguments.indices where !arguments[index].isMissing {
            switch layout.aggregates[index] {
            case .fixed(let fixed): fixed.add(arguments[index], to: record)
            case .edge(let fixed): fixed.add(.integer(position), to: record)
            case .distinct, .sorted, .collect: break
            }
        }
    }

    /// - Parameter change: 1 adds the values, and -1 removes them.
    private func update(_ arguments: UnsafeMutableBufferPointer<Value>, by change: Int, keepsOrder: Bool) {
        for index in arguments.indices where !arguments[index].isMissing {
            let value = arguments[index]
            switch layout.aggregates[index] {
            case .distinct:
                let digest = ListedValues.digest(of: value, through: layout.buffer)
                let count = (distinct[index]?[digest] ?? 0) + change
                distinct[index, default: [:]][digest] = count > 0 ? count : nil
            case .sorted where layout.shape.aggregates[index].owner == index:
                Self.update(&sorted[index, default: []], value, by: change, keepsOrder: keepsOrder)
            default: break
            }
        }
    }

    private static func update(_ values: inout [Value], _ value: Value, by change: Int, keepsOrder: Bool) {
        var low = keepsOrder ? 0 : values.count
        var high = values.count
        while low < high {
            let middle = (low + high) / 2
            if ListedValues.precedes(values[middle], value) { low = middle + 1 } else { high = middle }
        }
        if change > 0 { values.insert(value, at: low) } else if low < values.count { values.remove(at: low) }
    }
}

import RuleEngine

internal import Buffers

/// The aggregates of one key over one hop of a window:
///
///     start · count of inputs · fixed aggregates and list heads · for each first_value and last_value: time · value, counted
struct HopLayout {
    private enum Aggregate {
        case fixed(FixedAggregate)
        case edge(isFirst: Bool)
        /// See ``HopLists``.
        case list(offset: Int)
    }

    private var aggregates: [Aggregate] = []
    private(set) var fixedSize = 16
    private(set) var hasEdges = false

    init(_ shape: WindowShape) {
        for (index, aggregate) in shape.aggregates.enumerated() {
            let function = aggregate.function
            if let fixed = FixedAggregate(function, offset: fixedSize) {
                aggregates.append(.fixed(fixed))
                fixedSize += fixed.size
            } else if function == .firstValue || function == .lastValue {
                aggregates.append(.edge(isFirst: function == .firstValue))
                hasEdges = true
            } else if aggregate.owner == index {
                aggregates.append(.list(offset: fixedSize))
                fixedSize += MemoryLayout<HopLists.Head>.size
            } else {
                aggregates.append(aggregates[aggregate.owner])
            }
        }
    }

    /// Where the head of an aggregate's list is; nil if it has none.
    func listOffset(of index: Int) -> Int? { if case .list(let offset) = aggregates[index] { offset } else { nil } }

    static func start(of hop: Bytes) -> Int64 { hop.loadUnaligned(as: Int64.self) }
    static func count(of hop: Bytes) -> Int { hop.loadUnaligned(fromByteOffset: 8, as: Int.self) }

    /// The hop that a counted list of them continues with.
    static func next(_ input: inout StoredReader) -> Bytes? { input.isAtEnd ? nil : input.counted() }

    /// Adds an input to the count and to the fixed aggregates.
    @inline(__always)
    func add(_ arguments: UnsafeMutableBufferPointer<Value>, to hop: UnsafeMutableRawPointer) {
        hop.storeBytes(of: hop.loadUnaligned(fromByteOffset: 8, as: Int.self) + 1, toByteOffset: 8, as: Int.self)
        for index in aggregates.indices where !arguments[index].isMissing {
            if case .fixed(let aggregate) = aggregates[index] { aggregate.add(arguments[index], to: hop) }
        }
    }

    /// Appends a hop with one more input, counted.
    /// - Parameter hop: nil to begin one.
    func append(
        _ hop: Bytes?, start: Int64, adding arguments: UnsafeMutableBufferPointer<Value>, at time: Int64,
        to output: OutputBuffer
    ) {
        output.appendCounted {
            output.reserve(fixedSize)
            let fixed = UnsafeMutableRawBufferPointer(start: output.writePointer, count: fixedSize)
            fixed.initializeMemory(as: UInt8.self, repeating: 0)
            if let hop { fixed.copyMemory(from: Bytes(rebasing: hop[..<fixedSize])) }
            fixed.storeBytes(of: start, as: Int64.self)
            add(arguments, to: output.writePointer)
            output.advance(fixedSize)
            var edges = StoredReader(hop.map { Bytes(rebasing: $0[fixedSize...]) } ?? Bytes(start: nil, count: 0))
            for index in aggregates.indices {
                guard case .edge(let isFirst) = aggregates[index] else { continue }
                let knownTime: Int64 = edges.integer()
                let known = edges.counted()
                if !arguments[index].isMissing, known.isEmpty || (isFirst ? time < knownTime : time >= knownTime) {
                    output.append(littleEndian: time)
                    output.appendCounted { ValueCodec.append(arguments[index], to: output) }
                } else {
                    output.append(littleEndian: knownTime)
                    output.append(counted: known)
                }
            }
        }
    }

    /// The result of an aggregate without a list, over hops that are in order of time. Each follows its size.
    func result(_ index: Int, of hops: [UnsafeRawPointer], in arena: Arena) throws(EvaluationError) -> Value {
        switch aggregates[index] {
        case .fixed(let aggregate): return try aggregate.result(of: hops, in: arena)
        case .list: preconditionFailure("HopLists evaluates the aggregates that have lists.")
        case .edge(let isFirst):
            for place in hops.indices {
                let hop = hops[isFirst ? place : hops.count - 1 - place]
                let size = Int((hop - 4).loadUnaligned(as: UInt32.self))
                var edges = StoredReader(Bytes(start: hop + fixedSize, count: size - fixedSize))
                var value = Bytes(start: nil, count: 0)
                for case .edge in aggregates[...index] {
                    _ = edges.take(8)
                    value = edges.counted()
                }
                if !value.isEmpty { return try ValueCodec.value(value, in: arena) }
            }
            return .undefined
        }
    }
}

import RuleEngine

internal import Buffers

/// The lists of a hop's aggregates. An entry is a digest for a distinct count, a number for a percentile, and a time and a
/// value for `collect`.
final class HopLists {
    /// It lies in the hop's bytes. All zero is an empty list.
    struct Head: BitwiseCopyable {
        var values: UInt32
        var chunks: UInt32
        var bytes: UInt32
        /// 1 once a value has not been stored. The aggregate is undefined then.
        var isIncomplete: UInt32
    }

    private let context: OperatorContext
    private let shape: WindowShape
    private let layout: HopLayout
    private let chunks: ChunkStore
    /// The aggregates that store values.
    private let owners: [(index: Int, offset: Int)]
    private let entry = OutputBuffer()

    /// Nil if no aggregate has a list.
    init?(_ shape: WindowShape, _ layout: HopLayout, _ context: OperatorContext) {
        owners = shape.aggregates.enumerated().compactMap { index, aggregate in
            aggregate.owner == index ? layout.listOffset(of: index).map { (index, $0) } : nil
        }
        guard !owners.isEmpty else { return nil }
        self.context = context
        self.shape = shape
        self.layout = layout
        chunks = ChunkStore(context)
    }

    /// What an input can add to the lists.
    func maxGrowth(of input: StateInput) -> Int {
        input.values.count + owners.count * ChunkStore.maxGrowth(entry: 24, key: input.key)
    }

    /// The first value that exceeds a list's bound is reported. The input still counts for the other aggregates.
    func add(
        _ arguments: UnsafeMutableBufferPointer<Value>, of input: StateInput, at time: Int64,
        to hop: UnsafeMutableRawPointer
    ) {
        for (index, offset) in owners where !arguments[index].isMissing {
            var head = hop.loadUnaligned(fromByteOffset: offset, as: Head.self)
            guard head.isIncomplete == 0 else { continue }
            let list = ChunkStore.List(key: input.key, start: hop.loadUnaligned(as: Int64.self), index: index)
            do throws(EvaluationError) { try add(arguments[index], at: time, to: list, &head) } catch {
                head.isIncomplete = 1
                context.reject(error, at: context.clock.now, key: input.key, source: input.source, values: input.values)
            }
            hop.storeBytes(of: head, toByteOffset: offset, as: Head.self)
        }
    }

    private func add(_ value: Value, at time: Int64, to list: ChunkStore.List, _ head: inout Head)
        throws(EvaluationError)
    {
        let function = shape.aggregates[list.index].function
        let digest = function == .countDistinct ? ListedValues.digest(of: value, through: entry) : nil
        if let digest, chunks.contains(digest, in: list) { return }
        guard head.values < context.settings.maxValues else {
            throw StateRejection.limit.error(
                "\(function.rawValue)() has \(head.values) values, and is undefined for this window; raise window.max_values"
            )
        }
        entry.removeAll()
        if let digest {
            chunks.insert(digest, into: list)
            withUnsafeBytes(of: digest) { entry.append($0) }
        } else {
            if function == .collect { entry.append(littleEndian: time) }
            ValueCodec.append(value, to: entry)
        }
        if function == .collect {
            guard Int(head.bytes) + entry.count - 8 <= ListedValues.maxCollectedBytes else {
                throw ListedValues.tooLarge
            }
            head.bytes += UInt32(entry.count - 8)
        }
        var numbers = 0..<Int(head.chunks)
        chunks.append(entry.bytes, to: list, chunks: &numbers)
        head.chunks = UInt32(numbers.count)
        head.values += 1
    }

    /// - Parameter hops: in order of time.
    func result(_ index: Int, of hops: [UnsafeRawPointer], key: Bytes) throws(EvaluationError) -> Value {
        let aggregate = shape.aggregates[index]
        let offset = layout.listOffset(of: index) ?? 0
        let heads = hops.map { $0.loadUnaligned(fromByteOffset: offset, as: Head.self) }
        guard heads.allSatisfy({ $0.isIncomplete == 0 }) else { return .undefined }
        if aggregate.function == .countDistinct, hops.count == 1 { return .integer(Int(heads[0].values)) }
        guard heads.reduce(0, { $0 + Int($1.bytes) }) <= ListedValues.maxCollectedBytes else {
            throw ListedValues.tooLarge
        }
        var digests: Set<KeyDigest> = []
        var values: [(time: Int64, value: Value)] = []
        for (hop, head) in zip(hops, heads) {
            let list = ChunkStore.List(key: key, start: hop.loadUnaligned(as: Int64.self), index: aggregate.owner)
            for number in 0..<Int(head.chunks) {
                var reader = StoredReader(chunks.chunk(number, of: list))
                while !reader.isAtEnd {
                    if aggregate.function == .countDistinct {
                        digests.insert(KeyDigest(first: reader.integer(), second: reader.integer()))
                    } else {
                        let time: Int64 = aggregate.function == .collect ? reader.integer() : 0
                        values.append((time, try ValueCodec.read(&reader, in: context.arena)))
                    }
                }
            }
        }
        switch aggregate.function {
        case .countDistinct: return .integer(digests.count)
        case .collect: return try context.arena.array(values.sorted { $0.time < $1.time }.map(\.value))
        default:
            return try ListedValues.percentile(aggregate, of: values.map(\.value).sorted(by: ListedValues.precedes))
        }
    }

    func remove(of hop: Bytes, key: Bytes) {
        for (index, offset) in owners {
            let list = ChunkStore.List(key: key, start: HopLayout.start(of: hop), index: index)
            for number in 0..<Int(hop.loadUnaligned(fromByteOffset: offset, as: Head.self).chunks) {
                var reader = StoredReader(chunks.chunk(number, of: list))
                while shape.aggregates[index].function == .countDistinct, !reader.isAtEnd {
                    chunks.remove(KeyDigest(first: reader.integer(), second: reader.integer()), from: list)
                }
                chunks.remove(number, of: list)
            }
        }
    }
}

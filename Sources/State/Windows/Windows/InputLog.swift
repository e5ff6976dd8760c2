import RuleEngine

internal import Buffers

/// The inputs in one key's sliding or count window, oldest first. This is the key's state; the inputs are in a
/// ``ChunkStore``, each as its time and its arguments.
struct InputLog: BitwiseCopyable {
    struct Entry {
        /// It grows with each input, and tells where that is.
        let position: Int
        let time: Int64
        let arguments: Bytes
    }

    /// Of the newest input.
    private(set) var lastTime: Int64 = 0
    private var firstChunk = 0
    private var endChunk = 0
    /// Of the oldest input in the first chunk.
    private var offset = 0
    private(set) var count = 0
    /// The inputs since the key began.
    private(set) var total = 0

    mutating func append(
        _ arguments: Bytes, at time: Int64, of key: Bytes, in store: ChunkStore, through buffer: OutputBuffer
    )
        -> Int
    {
        lastTime = max(lastTime, time)
        buffer.removeAll()
        buffer.append(littleEndian: lastTime)
        ValueCodec.append(text: arguments, to: buffer)
        var chunks = firstChunk..<endChunk
        let place = store.append(buffer.bytes, to: .init(key: key), chunks: &chunks)
        endChunk = chunks.upperBound
        count += 1
        total += 1
        return (endChunk - 1) * ChunkStore.chunkBytes + place
    }

    func first(of key: Bytes, in store: ChunkStore) -> Entry? {
        count == 0 ? nil : Self.entry(at: firstChunk * ChunkStore.chunkBytes + offset, of: key, in: store)
    }

    mutating func removeFirst(of key: Bytes, in store: ChunkStore) {
        let chunk = store.chunk(firstChunk, of: .init(key: key))
        var reader = StoredReader(Bytes(rebasing: chunk.dropFirst(offset + 8)))
        _ = ValueCodec.text(&reader)
        offset = chunk.count - reader.rest.count
        count -= 1
        guard reader.isAtEnd else { return }
        store.remove(firstChunk, of: .init(key: key))
        firstChunk += 1
        offset = 0
    }

    func removeAll(of key: Bytes, in store: ChunkStore) {
        for number in firstChunk..<max(firstChunk, endChunk) { store.remove(number, of: .init(key: key)) }
    }

    /// Valid until the log changes.
    func forEach(of key: Bytes, in store: ChunkStore, _ body: (Entry) throws(EvaluationError) -> Void)
        throws(EvaluationError)
    {
        for number in firstChunk..<max(firstChunk, endChunk) {
            let chunk = store.chunk(number, of: .init(key: key))
            var reader = StoredReader(Bytes(rebasing: chunk.dropFirst(number == firstChunk ? offset : 0)))
            while !reader.isAtEnd {
                let position = number * ChunkStore.chunkBytes + chunk.count - reader.rest.count
                try body(Entry(position: position, time: reader.integer(), arguments: ValueCodec.text(&reader)))
            }
        }
    }

    static func entry(at position: Int, of key: Bytes, in store: ChunkStore) -> Entry {
        let chunk = store.chunk(position / ChunkStore.chunkBytes, of: .init(key: key))
        var reader = StoredReader(Bytes(rebasing: chunk.dropFirst(position % ChunkStore.chunkBytes)))
        return Entry(position: position, time: reader.integer(), arguments: ValueCodec.text(&reader))
    }
}

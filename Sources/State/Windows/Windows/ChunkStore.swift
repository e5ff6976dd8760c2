import RuleEngine

internal import Buffers

/// Lists that grow at their end, as small entries of a ``KeyStore``, so that a checkpoint has only the chunks that have
/// changed. The owner of a list remembers the numbers of its chunks.
final class ChunkStore {
    struct List {
        let key: Bytes
        /// They tell the lists of one key apart.
        var start: Int64 = 0
        var index = 0
    }

    /// A chunk of this size takes no further entry.
    static let chunkBytes = 512

    private let store: KeyStore
    private let name = OutputBuffer()
    private let chunk = OutputBuffer()

    init(_ context: OperatorContext) { store = context.makeStore(.lists) }

    /// What an entry of this size can add to the state.
    static func maxGrowth(entry: Int, key: Bytes) -> Int { entry + key.count + 2 * (KeyStore.overhead + 24) }

    /// Empty for a chunk that does not exist. Valid until the chunk changes.
    func chunk(_ number: Int, of list: List) -> Bytes {
        store.index.find(name(number, list)).map(store.state) ?? Bytes(start: nil, count: 0)
    }

    /// - Parameter chunks: the list's chunks, to which one may be added.
    /// - Returns: the offset of the entry in the last chunk.
    @discardableResult
    func append(_ entry: Bytes, to list: List, chunks: inout Range<Int>) -> Int {
        chunk.removeAll()
        var slot = chunks.last.flatMap { store.index.find(name($0, list)) }
        if let last = slot, case let bytes = store.state(of: last), bytes.count < Self.chunkBytes {
            chunk.append(bytes)
        } else {
            slot = nil
            chunks = chunks.lowerBound..<chunks.upperBound + 1
        }
        let offset = chunk.count
        chunk.append(entry)
        store.set(name(chunks.upperBound - 1, list), at: slot, state: chunk.bytes, deadline: 0)
        return offset
    }

    func remove(_ number: Int, of list: List) { store.index.find(name(number, list)).map(store.remove) }

    // MARK: Sets

    func contains(_ member: KeyDigest, in list: List) -> Bool { store.index.find(name(member, list)) != nil }

    func insert(_ member: KeyDigest, into list: List) {
        store.set(name(member, list), at: nil, state: Bytes(start: nil, count: 0), deadline: 0)
    }

    func remove(_ member: KeyDigest, from list: List) { store.index.find(name(member, list)).map(store.remove) }

    private func name(_ number: Int, _ list: List) -> Bytes {
        name.removeAll()
        name.append(littleEndian: number)
        name.append(littleEndian: list.start)
        name.append(littleEndian: UInt16(list.index))
        name.append(list.key)
        return name.bytes
    }

    /// It has 16 bytes, and so is shorter than the name of any chunk.
    private func name(_ member: KeyDigest, _ list: List) -> Bytes {
        _ = name(0, list)
        withUnsafeBytes(of: member) { name.append($0) }
        let digest = ListedValues.seed.digest(name.bytes)
        name.removeAll()
        withUnsafeBytes(of: digest) { name.append($0) }
        return name.bytes
    }
}

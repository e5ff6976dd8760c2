import Buffers
import Sessions

/// A node's copy of the filters that persistent sessions subscribe to.
struct FilterMirror {
    typealias Change = (key: FilterKey, isPresent: Bool)

    private var keys: Set<FilterKey> = []
    /// Nil until the node has had the whole set.
    private(set) var digest: UInt64?

    /// - Parameter isComplete: the encoded changes list all filters.
    /// - Returns: what has changed here.
    mutating func apply(_ encoded: Bytes, isComplete: Bool) -> [Change] {
        var input = StoredReader(encoded)
        var changes: [Change] = []
        while !input.isAtEnd {
            let isPresent = input.flag()
            changes.append((FilterKey(&input), isPresent))
        }
        return isComplete ? replace(with: changes.map(\.key)) : apply(changes)
    }

    mutating func replace(with all: [FilterKey]) -> [Change] {
        digest = digest ?? keys.reduce(0) { $0 ^ $1.digest }
        return apply(all.map { ($0, true) } + keys.subtracting(all).map { ($0, false) })
    }

    /// The filters count as incomplete until a leader has replaced them.
    mutating func invalidate() { digest = nil }

    private mutating func apply(_ changes: [Change]) -> [Change] {
        changes.filter { key, isPresent in
            let isChanged = isPresent ? keys.insert(key).inserted : keys.remove(key) != nil
            if isChanged { digest = digest.map { $0 ^ key.digest } }
            return isChanged
        }
    }
}

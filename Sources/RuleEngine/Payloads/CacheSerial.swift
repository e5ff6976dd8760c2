import Synchronization

/// Numbers that tell what belongs to one rule from the same of another in the frames' caches, also after a rule was
/// replaced and its memory is another's.
enum CacheSerial {
    private static let last = Atomic<Int>(0)

    static func next() -> Int { last.wrappingAdd(1, ordering: .relaxed).newValue }
}

import Synchronization

/// By content, the objects that are in use. Every change of any rule loads all files, and a large table or schema takes a while.
final class ContentCache<Object: AnyObject & Sendable>: Sendable {
    private struct Entry {
        weak var object: Object?
    }

    private let entries = Mutex<[DefinitionContent: Entry]>([:])

    func object<Failure: Error>(for content: DefinitionContent, make: () throws(Failure) -> Object) throws(Failure)
        -> Object
    {
        if let known = entries.withLock({ $0[content]?.object }) { return known }
        let object = try make()
        entries.withLock { entries in
            entries = entries.filter { $0.value.object != nil }
            entries[content] = Entry(object: object)
        }
        return object
    }
}

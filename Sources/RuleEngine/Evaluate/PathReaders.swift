/// The readers that codecs have made for sets of paths. Confined to the evaluation context's thread.
struct PathReaders {
    private struct Key: Hashable {
        let paths: Int
        let codec: ObjectIdentifier
    }

    private struct Entry {
        /// Nil once the rules that read them are gone.
        weak var paths: PayloadPaths?
        /// Retained, so that no other takes its address.
        let codec: any PayloadCodec
        let reader: any PayloadPathReader
    }

    private static let maxCount = 4096

    private var entries: [Key: Entry] = [:]
    private var lastKey: Key?
    private var lastReader: (any PayloadPathReader)?

    /// The reader that was found last, if it is for these paths and this codec.
    /// - Parameter serial: of the paths.
    @inline(__always)
    func last(serial: Int, codec: ObjectIdentifier?) -> (any PayloadPathReader)? {
        lastKey?.paths == serial && lastKey?.codec == codec ? lastReader : nil
    }

    mutating func reader(of paths: PayloadPaths, _ codec: any PayloadCodec) -> (any PayloadPathReader)? {
        let key = Key(paths: paths.serial, codec: ObjectIdentifier(codec))
        var reader = entries[key]?.reader
        if reader == nil {
            guard let made = codec.reader(of: paths.paths) else { return nil }
            entries = entries.count < Self.maxCount ? entries.filter { $0.value.paths != nil } : [:]
            entries[key] = Entry(paths: paths, codec: codec, reader: made)
            reader = made
        }
        lastKey = key
        lastReader = reader
        return reader
    }
}

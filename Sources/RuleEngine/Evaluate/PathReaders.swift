/// The readers that codecs have made for sets of paths. Confined to the evaluation context's thread.
struct PathReaders {
    private struct Key: Hashable {
        let paths: Int
        let codec: ObjectIdentifier
    }

    /// More than a rule set has; those of earlier rule sets go when it is reached.
    private static let maxCount = 4096

    /// Each entry retains its codec, so that no other takes its address.
    private var entries: [Key: (codec: any PayloadCodec, reader: any PayloadPathReader)] = [:]
    private var lastKey: Key?
    private var lastReader: (any PayloadPathReader)?

    @inline(__always)
    mutating func reader(of paths: PayloadPaths, _ codec: any PayloadCodec) -> (any PayloadPathReader)? {
        let key = Key(paths: paths.serial, codec: ObjectIdentifier(codec))
        return key == lastKey ? lastReader : find(key, paths, codec)
    }

    private mutating func find(_ key: Key, _ paths: PayloadPaths, _ codec: any PayloadCodec) -> (any PayloadPathReader)?
    {
        var reader = entries[key]?.reader
        if reader == nil {
            guard let made = codec.reader(of: paths.paths) else { return nil }
            if entries.count >= Self.maxCount { entries.removeAll() }
            entries[key] = (codec, made)
            reader = made
        }
        lastKey = key
        lastReader = reader
        return reader
    }
}

/// The files of one schema, as ``AttachedData`` carries them. This is a stored format.
///
/// Each file is its name, its path and its size in decimal, each followed by a NUL, and then its bytes. The schema's own
/// `file` comes first; an inline `source` is not among them.
package struct SchemaBundle {
    struct File {
        /// What `import` calls it; for a JSON Schema, its path from the folder of the first file.
        let name: String
        /// From the rule file's folder, so that all nodes agree on it.
        let path: String
        let bytes: [UInt8]
    }

    static let maxFiles = 256
    /// Of all files together.
    package static let maxBytes = 4 * 1024 * 1024

    var files: [File] = []

    var encoded: [UInt8] { files.flatMap { Array("\($0.name)\0\($0.path)\0\($0.bytes.count)\0".utf8) + $0.bytes } }
}

extension SchemaBundle {
    /// Nil if the bytes are damaged or exceed the bounds.
    init?(encoded: [UInt8]) {
        self.init()
        var rest = encoded[...]
        var total = 0
        func field() -> String? {
            guard let end = rest.firstIndex(of: 0) else { return nil }
            defer { rest = rest[(end + 1)...] }
            return String(decoding: rest[..<end], as: UTF8.self)
        }
        while !rest.isEmpty {
            guard files.count < Self.maxFiles, let name = field(), let path = field(),
                let size = field().flatMap({ Int($0) }), (0...min(rest.count, Self.maxBytes - total)).contains(size)
            else { return nil }
            files.append(File(name: name, path: path, bytes: Array(rest.prefix(size))))
            rest = rest.dropFirst(size)
            total += size
        }
    }
}

package import Buffers
package import Storage

/// Who a data directory is. Made with the directory and kept in it, so that a wiped directory is another member: one that has
/// forgotten what it acknowledged must not vote under the old name.
package struct NodeIdentity: Sendable, Equatable {
    /// Random, of 63 bits, not 0.
    package var id: UInt64
    /// Of the cluster this node is in, random like ``id``; 0 as long as it is in none.
    package var clusterID: UInt64
    /// Raised by each recovery without a majority: members that have an older one must not be spoken to.
    package var epoch: UInt64

    package init(id: UInt64, clusterID: UInt64 = 0, epoch: UInt64 = 0) {
        self.id = id
        self.clusterID = clusterID
        self.epoch = epoch
    }

    /// 63 bits, not 0.
    package static func randomID(_ runtime: any Runtime = SystemRuntime()) -> UInt64 { max(1, runtime.random() >> 1) }

    /// - Returns: nil when the directory has none.
    package static func read(from directory: String, files: any FileOperations = SystemFiles())
        throws(ConsensusStartError) -> Self?
    {
        let path = file(in: directory)
        let bytes: [UInt8]?
        do { bytes = try files.readFile(path) } catch { throw ConsensusStartError(error) }
        guard let bytes else { return nil }
        guard let identity = Self(text: String(decoding: bytes, as: UTF8.self)) else {
            throw ConsensusStartError(
                .damaged, "\(path) is damaged: its four lines or their checksum are invalid")
        }
        return identity
    }

    /// The directory's, which is made new, and written, when there is none.
    package static func readOrMake(
        in directory: String, files: any FileOperations = SystemFiles(), runtime: any Runtime = SystemRuntime()
    ) throws(ConsensusStartError) -> Self {
        if let identity = try read(from: directory, files: files) { return identity }
        let identity = Self(id: randomID(runtime))
        try identity.write(to: directory, files: files)
        return identity
    }

    /// Replaces the directory's identity at once, readable by the owner alone.
    package func write(to directory: String, files: any FileOperations = SystemFiles()) throws(ConsensusStartError) {
        do {
            try files.makeDirectories(directory)
            try files.replaceFile(Self.file(in: directory), with: Array(text.utf8))
        } catch { throw ConsensusStartError(error) }
    }

    private static func file(in directory: String) -> String { "\(directory)/identity" }

    private var fields: String { "id \(id)\ncluster \(clusterID)\nepoch \(epoch)\n" }

    private var text: String { fields + "checksum \(fields.fnv1a)\n" }

    private init?(text: String) {
        var values: [Substring: UInt64] = [:]
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 2, let value = UInt64(words[1]) else { return nil }
            values[words[0]] = value
        }
        guard let id = values["id"], id != 0, let cluster = values["cluster"], let epoch = values["epoch"] else {
            return nil
        }
        self.init(id: id, clusterID: cluster, epoch: epoch)
        guard text == self.text else { return nil }
    }
}

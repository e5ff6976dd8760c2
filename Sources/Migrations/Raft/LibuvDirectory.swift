import Buffers
import Consensus
import Storage

/// Reads the Raft directory of releases 0.1 to 0.3, which libraft's libuv layer wrote (its `docs/disk-format.rst`).
/// It changes no file.
struct LibuvDirectory {
    private let folder: String
    private let files: any FileOperations
    private let names: [String]

    init(_ folder: String, files: any FileOperations) throws(ConsensusStartError) {
        guard let names = files.list(folder) else { throw ConsensusStartError(.unusable, "cannot read \(folder)") }
        self.folder = folder
        self.files = files
        self.names = names
    }

    func read() throws(ConsensusStartError) -> StoredMember {
        var member = StoredMember(ballot: try ballot(), snapshot: try newestSnapshot())
        let snapshotIndex = member.snapshot?.position.index ?? 0
        let closed = closedSegments
        member.log.restart(at: closed.first?.indexes.lowerBound ?? snapshotIndex + 1)
        for (name, indexes) in closed {
            let segment = LibuvSegment(try bytes(of: name))
            // A crash during a truncation leaves more entries than the name says.
            guard segment.entries.count >= indexes.count else { throw damage(name, at: segment.end) }
            for (index, entry) in zip(indexes, segment.entries) { member.log.put(entry, at: index) }
        }
        // Only the last write may be torn.
        var torn: ConsensusStartError?
        for name in openSegments {
            let segment = LibuvSegment(try bytes(of: name))
            if segment.isCut { throw damage(name, at: segment.end) }
            if let torn, !segment.entries.isEmpty { throw torn }
            for entry in segment.entries { member.log.put(entry, at: member.log.lastIndex + 1) }
            if !segment.isWhole { torn = damage(name, at: segment.end) }
        }
        _ = try member.joinLogAndSnapshot(in: folder)
        return member
    }

    /// Closed segments are named `FIRST-LAST`. Only the newest run without a gap counts, since older ones are left
    /// over from an installed snapshot.
    private var closedSegments: [(name: String, indexes: ClosedRange<UInt64>)] {
        let all = names.compactMap { name -> (name: String, indexes: ClosedRange<UInt64>)? in
            guard let numbers = Self.numbers(in: name, after: ""), numbers.count == 2, numbers[0] > 0,
                numbers[0] <= numbers[1]
            else { return nil }
            return (name, numbers[0]...numbers[1])
        }.sorted { $0.indexes.lowerBound < $1.indexes.lowerBound }
        let gap = all.indices.dropFirst().last { all[$0 - 1].indexes.upperBound + 1 != all[$0].indexes.lowerBound }
        return Array(all[(gap ?? 0)...])
    }

    /// Open segments are named `open-NUMBER`, and are read in that order.
    private var openSegments: [String] {
        names.compactMap { name in Self.numbers(in: name, after: "open-").map { (name, $0[0]) } }
            .sorted { $0.1 < $1.1 }.map(\.0)
    }

    /// Reads the newer of `metadata1` and `metadata2`: u64 format (1) · u64 version · u64 term · u64 vote. They have
    /// no checksum, so Sluice wrote `ballot` after them: "SLUIVOTE" · u64 term · u64 vote · u64 CRC32C.
    private func ballot() throws(ConsensusStartError) -> Ballot {
        var newest: (version: UInt64, ballot: Ballot) = (0, Ballot())
        for name in ["metadata1", "metadata2"] {
            guard let words = try words(of: name), words.count == 4 else { continue }
            guard words[0] == 1, words[1] != 0, words[1] != newest.version else { throw damage(name, at: 0) }
            if words[1] > newest.version { newest = (words[1], Ballot(term: words[2], vote: words[3])) }
        }
        let ballot = newest.ballot
        guard let copy = try words(of: "ballot"), copy.count == 4,
            copy[3] == copy[..<3].withUnsafeBytes(Chunks.checksum),
            copy[1] > ballot.term || copy[1] == ballot.term && copy[2] != 0 && copy[2] != ballot.vote
        else { return ballot }
        throw ConsensusStartError(
            .damaged,
            "\(folder)/metadata1 and metadata2 record term \(ballot.term) and vote \(ballot.vote), "
                + "but this member has been in term \(copy[1]) and voted for \(copy[2])")
    }

    /// `snapshot-TERM-INDEX-TIME` has the state. Beside it, `….meta` has: u64 format (1) · u64 CRC of the rest ·
    /// u64 index of the membership · u64 length · the members. One file without the other is left over from a crash.
    private func newestSnapshot() throws(ConsensusStartError) -> RaftSnapshot? {
        let snapshots = names.compactMap { name -> (name: String, numbers: [UInt64])? in
            guard let numbers = Self.numbers(in: name, after: "snapshot-"), numbers.count == 3,
                names.contains(name + ".meta")
            else { return nil }
            return (name, numbers)
        }
        guard let (name, numbers) = snapshots.max(by: { $0.numbers.lexicographicallyPrecedes($1.numbers) })
        else { return nil }
        let position = try bytes(of: name + ".meta").withUnsafeBytes { raw -> SnapshotPosition? in
            var input = StoredReader(raw)
            guard input.integer(UInt64.self) == 1, input.integer() == UInt64(LibuvSegment.checksum(input.rest))
            else { return nil }
            return SnapshotPosition(index: numbers[1], term: numbers[0], &input)
        }
        guard let position else { throw damage(name + ".meta", at: 0) }
        let state = try bytes(of: name)
        do throws(Chunks.Damage) {
            return RaftSnapshot(position: position, time: 0, state: try Chunks(decoding: state[...]))
        } catch { throw damage(name, at: error.offset) }
    }

    /// - Returns: nil unless the rest of the name is numbers between hyphens.
    private static func numbers(in name: String, after prefix: String) -> [UInt64]? {
        guard name.hasPrefix(prefix) else { return nil }
        let parts = name.dropFirst(prefix.count).split(separator: "-", omittingEmptySubsequences: false)
        let numbers = parts.compactMap { UInt64($0) }.filter { $0 < 1 << 62 }
        return numbers.count == parts.count ? numbers : nil
    }

    private func bytes(of name: String) throws(ConsensusStartError) -> [UInt8] {
        do { return try files.readFile("\(folder)/\(name)") ?? [] } catch { throw ConsensusStartError(error) }
    }

    private func words(of name: String) throws(ConsensusStartError) -> [UInt64]? {
        try bytes(of: name).withUnsafeBytes { raw in
            var input = StoredReader(raw)
            return raw.count % 8 == 0 ? (0..<raw.count / 8).map { _ in input.integer() } : nil
        }
    }

    private func damage(_ name: String, at offset: Int) -> ConsensusStartError {
        ConsensusStartError(.damaged(Finding(.damaged, file: "\(folder)/\(name)", offset: offset)))
    }
}

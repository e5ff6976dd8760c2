import Buffers

/// Recognises the rows of an event that an earlier archive has too. It takes rows in the order of their positions, or in the
/// reverse order, and from the start of a millisecond on.
///
/// Equal rows in one archive are separate events, so each counts as often as the archive with the most of them has it.
/// Payloads and details are not compared, because archives may redact them differently.
package struct RepeatedEvents {
    private var time: Int64?
    /// By key: the latest archive with such rows, how many it has had, and how many were not repeats.
    private var counts: [Int: (archive: Int, seen: Int, taken: Int)] = [:]
    private let scratch = OutputBuffer()

    package init() {}

    /// What an answer says that has an event once per archive.
    /// - Parameter verb: such as `listed` or `counted`.
    /// - Returns: nil for fewer than two archives.
    package static func warning(archives: some Sequence<String>, _ verb: String) -> String? {
        let names = Set(archives).sorted()
        guard names.count > 1 else { return nil }
        return "an event that several archives record is \(verb) once per archive (\(names.joined(separator: ", ")))"
    }

    /// The warning for matches, in any order, that have an event more than once.
    package static func warning(for matches: [ArchivePage.Match]) -> String? {
        guard let warning = warning(archives: matches.lazy.map(\.position.archive), "listed") else { return nil }
        var events = RepeatedEvents()
        return matches.sorted { $0.position < $1.position }.contains { events.isRepeat($0) } ? warning : nil
    }

    package mutating func isRepeat(_ match: ArchivePage.Match) -> Bool {
        var json = match.json
        let node = match.position.node.hashValue
        let key = json.withUTF8 { json in
            ArchiveRow(match: Bytes(json), in: scratch).map { Self.key(of: $0, node: node) }
        }
        return isRepeat(
            key: key ?? json.hashValue ^ node, time: match.position.time, archive: match.position.archive.hashValue)
    }

    /// - Parameter archive: a number that differs between archives.
    mutating func isRepeat(key: Int, time: Int64, archive: Int) -> Bool {
        if time != self.time {
            self.time = time
            counts.removeAll(keepingCapacity: counts.capacity <= 4096)
        }
        let known = counts[key] ?? (archive, 0, 0)
        let seen = known.archive == archive ? known.seen + 1 : 1
        counts[key] = (archive, seen, max(seen, known.taken))
        return seen <= known.taken
    }

    /// - Parameter node: a number that differs between nodes.
    static func key(of row: ArchiveRow, node: Int) -> Int {
        var hasher = Hasher()
        hasher.combine(node)
        // A rule's own row may have nothing but its content.
        let identifying = row.event.isEmpty ? row.line.count : row.range(of: row.payload).lowerBound
        hasher.combine(bytes: Bytes(rebasing: row.line[..<identifying]))
        hasher.combine(bytes: row.reason)
        return hasher.finalize()
    }
}

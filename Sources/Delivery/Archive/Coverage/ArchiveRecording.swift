/// What an archive records, by the rules or by a node's record.
package struct ArchiveRecording: Sendable, Hashable, Codable {
    package let archive: String
    package var state: CoverageRecord.State
    package var events: [RecordedEvent] = []
    /// Since when that has been so, in milliseconds since 1970; nil for what the rules say.
    package var since: Int64?
    /// When its record begins, likewise.
    package var knownSince: Int64?
    /// Nil for all nodes.
    package var nodes: [String]?

    /// - Parameter folder: its name on disk.
    package init(folder: String, state: CoverageRecord.State) {
        archive = ArchiveFileName.decoded(folder)
        self.state = state
    }

    /// The present of each archive. Nodes that agree share an entry.
    package static func all(in records: [CoverageRecord]) -> [ArchiveRecording] {
        var all: [ArchiveRecording] = []
        for record in records.sorted(by: { ($0.archive, $0.node) < ($1.archive, $1.node) }) {
            guard let period = record.periods.last, let first = record.periods.dropFirst().first else { continue }
            var entry = ArchiveRecording(folder: ArchiveFileName.encoded(record.archive), state: period.state)
            entry.events = period.events
            let index =
                all.firstIndex { $0.archive == entry.archive && $0.state == entry.state && $0.events == entry.events }
                ?? all.count
            if index == all.count { all.append(entry) }
            all[index].since = min(period.since, all[index].since ?? .max)
            all[index].knownSince = min(first.since, all[index].knownSince ?? .max)
            all[index].nodes = (all[index].nodes ?? []) + [record.node]
        }
        for index in all.indices where all.count(where: { $0.archive == all[index].archive }) == 1 {
            all[index].nodes = nil
        }
        return all
    }

    /// Without a full stop.
    /// - Parameter time: shows milliseconds since 1970.
    package func sentence(time: (Int64) -> String) -> String {
        let when =
            (since.map { " since \(time($0))" } ?? "") + (nodes.map { " on \($0.joined(separator: ", "))" } ?? "")
        guard state == .recording else {
            return "the archive \(archive) \(state == .cannotRun ? "cannot run" : "is \(state.rawValue)")\(when)"
        }
        let parts = events.map { recorded in
            (recorded.event == RecordedEvent.publish ? "messages" : recorded.event)
                + (recorded.topics.map { " on \($0.joined(separator: ", "))" } ?? "")
                + (recorded.condition.map { $0 == RecordedEvent.refusals ? " (refusals)" : " (some: \($0))" } ?? "")
        }
        return "the archive \(archive) records\(when): \(parts.isEmpty ? "nothing" : parts.joined(separator: "; "))"
    }
}

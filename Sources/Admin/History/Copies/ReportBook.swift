import Archive
import Buffers
import Control
import Logging
import Synchronization

/// The last reports of the other nodes, also of former members. A core stores them. Any thread. [ADR-0038]
final class ReportBook: Sendable {
    private struct Entry {
        var report: NodeReport
        /// Whether it has come since the node's link came up.
        var isCurrent = false
        /// When its node was last linked, in monotonic milliseconds.
        var linkedAt: Int64?
        /// What the stored report says besides its time and its lengths, and when it was stored.
        var stored: (signature: Int, at: Int64)?
    }

    private struct State {
        /// By instance.
        var entries: [String: Entry] = [:]
        var cluster = ""
    }

    private static let maxFormerMembers = 256
    /// A node that is silent for less still counts as a holder.
    private static let graceMilliseconds: Int64 = 5000
    /// A stored report that is older only widens a gap.
    private static let storeMilliseconds: Int64 = 60_000

    /// Nil on a replicant.
    private let folder: String?
    private let time: any TimeSource
    private let logger: Logger
    private let state = Mutex(State())
    /// Held while files are written or deleted.
    private let disk = Monitor()

    init(folder: String?, time: any TimeSource, logger: Logger) {
        self.time = time
        self.folder = folder
        self.logger = logger
        guard let folder else { return }
        do {
            for name in try Folder.names(in: folder) where name.hasSuffix(".json") { load("\(folder)/\(name)") }
        } catch { warn(error) }
    }

    private func load(_ path: String) {
        do {
            let report = try ControlJSON.decode(NodeReport.self, from: SmallFile.read(path) ?? [])
            state.withLock { $0.entries[report.instance] = Entry(report: report, stored: (Self.signature(report), 0)) }
        } catch { warn(error) }
    }

    private func warn(_ error: any Error) {
        logger.warning(
            "Cannot read or store another node's list of archive files.", metadata: ["error": "\(error)"])
    }

    /// Of the nodes that are down or gone.
    /// - Parameter running: the members that are linked.
    func absent(cluster: String, running: Set<String>) -> [NodeReport] {
        state.withLock { $0.entries.values.map(\.report) }.filter {
            $0.cluster == cluster && ($0.endedAt != nil || !running.contains($0.node))
        }
    }

    /// The ``NodeReport/digest`` of the list that it has of the node.
    func digest(of node: String) -> String? {
        state.withLock { $0.entries.values.first { $0.report.node == node && $0.report.endedAt == nil }?.report.digest }
    }

    /// Ignores a report that leaves out a list which the book does not have.
    func add(_ received: NodeReport) {
        var report = received
        report.endedAt = nil
        state.withLock { state in
            var entry = state.entries[report.instance] ?? Entry(report: report)
            if report.finished == nil, entry.report.digest == report.digest { report.finished = entry.report.finished }
            // The two directions of an exchange may overtake each other, by less than a clock is ever set back.
            guard report.finished != nil, !(1..<2000).contains(entry.report.time - report.time) else { return }
            for (instance, other) in state.entries where other.report.node == report.node && other.report.endedAt == nil
            {
                state.entries[instance]?.report.endedAt = time.read().wall
            }
            entry.report = report
            entry.isCurrent = true
            entry.linkedAt = MonotonicClock.milliseconds
            state.entries[report.instance] = entry
        }
    }

    /// - Returns: the reports of the members that count as holders.
    func update(cluster: String, members: Set<String>, linked: Set<String>) -> [(report: NodeReport, isReachable: Bool)]
    {
        let now = MonotonicClock.milliseconds
        return state.withLock { state in
            state.cluster = cluster
            var peers: [(report: NodeReport, isReachable: Bool)] = []
            for (instance, known) in state.entries where known.report.endedAt == nil {
                var entry = known
                let isLinked = linked.contains(entry.report.node)
                entry.linkedAt = isLinked ? now : entry.linkedAt ?? now
                entry.isCurrent = entry.isCurrent && isLinked
                if !members.contains(entry.report.node), !isLinked {
                    entry.report.endedAt = time.read().wall
                } else if entry.report.cluster == cluster, now - (entry.linkedAt ?? now) < Self.graceMilliseconds {
                    peers.append((entry.report, entry.isCurrent))
                }
                state.entries[instance] = entry
            }
            return peers.sorted { $0.report.node < $1.report.node }
        }
    }

    var origins: ArchiveStore.Origins {
        var origins = ArchiveStore.Origins()
        let (reports, cluster) = state.withLock { ($0.entries.values.map(\.report), $0.cluster) }
        for report in reports where report.cluster == cluster && report.endedAt == nil {
            origins.listed.formUnion(report.files.filter { !$0.isCopy }.map(\.name))
            origins.states[report.node] = report.archives
        }
        return origins
    }

    // MARK: The disk

    private static func signature(_ report: NodeReport) -> Int {
        var hasher = Hasher()
        hasher.combine(report.digest)
        hasher.combine(report.unfinished.map(\.name))
        hasher.combine(report.archives)
        for record in report.coverage ?? [] {
            hasher.combine(record.periods)
            // A loss that lasts changes in every round.
            hasher.combine(record.losses.map(\.cause))
            hasher.combine([record.files, record.traceFiles])
        }
        hasher.combine([report.isFinal, report.endedAt == nil])
        return hasher.finalize()
    }

    /// Stores the reports that have changed.
    func store() { if let folder { disk.withLock { store(in: folder) } } }

    private func store(in folder: String) {
        let now = MonotonicClock.milliseconds
        for entry in state.withLock({ $0.entries.values }) {
            // The last report of a node that has gone silent is stored at once.
            let signature = Self.signature(entry.report) &+ (entry.isCurrent ? 1 : 0)
            guard
                signature != entry.stored?.signature
                    || entry.isCurrent && now - (entry.stored?.at ?? 0) > Self.storeMilliseconds
            else { continue }
            state.withLock { $0.entries[entry.report.instance]?.stored = (signature, now) }
            do { try SmallFile.replace(path(entry.report, in: folder), with: ControlJSON.encode(entry.report)) } catch {
                warn(error)
            }
        }
    }

    /// Forgets the reports of other clusters, and the files of former members of which nothing is missing. The rest of
    /// such a report still tells what its retention has deleted, and supersedes an older one on a core that was down.
    /// - Parameter held: by file, the highest version on any member.
    func prune(held: @autoclosure () -> [ArchiveFileName: Int]) {
        let (reports, cluster) = state.withLock { ($0.entries.values.map(\.report), $0.cluster) }
        let former = reports.filter { $0.endedAt != nil }.sorted { $0.time > $1.time }
        let handedOver = former.filter { $0.isFinal && !$0.files.isEmpty }
        let held = handedOver.isEmpty ? [:] : held()
        for report in handedOver where report.files.allSatisfy({ held[$0.name] ?? 0 >= $0.version }) {
            state.withLock { state in
                // It may have returned.
                if state.entries[report.instance]?.report.endedAt != nil {
                    state.entries[report.instance]?.report.setFiles([])
                }
            }
        }
        for report in reports.filter({ $0.cluster != cluster }) + former.dropFirst(Self.maxFormerMembers) {
            disk.withLock {
                state.withLock { $0.entries[report.instance] = nil }
                do { try folder.map { try Folder.remove(file: path(report, in: $0)) } } catch { warn(error) }
            }
        }
    }

    private func path(_ report: NodeReport, in folder: String) -> String {
        "\(folder)/\(ArchiveFileName.encoded(report.instance)).json"
    }
}

/// Decides which files a node sends where, and which copies it deletes. Each node plans from the same reports, so one of a
/// file's holders sends it, and the first `copies` holders never delete it. It does no I/O. [ADR-0038]
package struct CopyPlanner {
    package struct Peer {
        let report: NodeReport
        /// False for one that has been silent for only a moment: it still counts as a holder.
        let isReachable: Bool
        /// False after it has refused a copy.
        let accepts: Bool
        let files: [ArchiveFileName: FileEntry]

        package init(_ report: NodeReport, isReachable: Bool = true, accepts: Bool = true) {
            self.report = report
            self.isReachable = isReachable
            self.accepts = accepts
            files = Dictionary(report.files.map { ($0.name, $0) }) { $1 }
        }
    }

    package struct Send {
        package let entry: FileEntry
        package let target: String
        /// What the target has of it.
        package let held: FileEntry?
    }

    package struct Plan {
        /// Unfinished files first, then the newest.
        package var sends: [Send] = []
        /// Copies that enough other nodes have.
        package var surplus: [FileEntry] = []
        /// Files that should be on another node too, and are on none.
        package var unprotected: [FileEntry] = []
        /// The files with too few holders that this node has to send.
        package var lacking: [FileEntry] = []
    }

    private let own: NodeReport
    private let peers: [Peer]
    private let coreCount: Int

    /// - Parameter coreCount: the cores of the cluster that can hold copies, also those that are down.
    package init(own: NodeReport, peers: [Peer], coreCount: Int) {
        self.own = own
        self.peers = peers
        self.coreCount = coreCount
    }

    package func plan(_ files: [FileEntry]) -> Plan {
        var plan = Plan()
        for (archive, entries) in Dictionary(grouping: files, by: \.name.archive).sorted(by: { $0.key < $1.key }) {
            let count = CopyCount(of: archive, own: own, peers: peers.map(\.report))
            for entry in entries where entry.version > 0 && !isExpired(entry) { add(entry, count, to: &plan) }
        }
        plan.sends.sort { ($0.entry.form.rawValue, $1.entry.latest) < ($1.entry.form.rawValue, $0.entry.latest) }
        return plan
    }

    private func add(_ entry: FileEntry, _ count: CopyCount, to plan: inout Plan) {
        let holders = peers.filter { !$0.report.isLeaving && version(of: entry, on: $0) >= entry.version }
        let ahead = holders.filter { $0.isReachable && precedes($0.report.node, own.node, for: entry) }
        let better = holders.filter { $0.isReachable && version(of: entry, on: $0) > entry.version }
        let intact = (entry.version == .max ? ahead : better).count { $0.files[entry.name]?.version == .max }
        if entry.isCopy, intact >= count.retained { return plan.surplus.append(entry) }
        if !holders.contains(where: \.isReachable), own.isLeaving || count.wanted > 1 { plan.unprotected.append(entry) }
        guard better.isEmpty, ahead.isEmpty || own.isLeaving else { return }
        let missing = count.wanted - holders.count - (own.isLeaving ? 0 : 1)
        let others = peers.filter { $0.isReachable && $0.accepts && version(of: entry, on: $0) < entry.version }
        let damaged = others.filter { $0.files[entry.name]?.isDamaged == true }
        let targets = damaged + targets(for: entry, among: others).prefix(max(0, missing - damaged.count))
        plan.sends += targets.map { Send(entry: entry, target: $0.report.node, held: $0.files[entry.name]) }
        let freeCores = coreCount - holders.count(where: \.report.isCore) - (own.isCore ? 1 : 0)
        if missing > 0, freeCores > 0 { plan.lacking.append(entry) }
    }

    /// A file that is open on its node is ahead of all its copies, whatever its last report says.
    private func version(of entry: FileEntry, on peer: Peer) -> Int {
        guard let held = peer.files[entry.name] else { return -1 }
        return held.form == .open ? .max - 2 : held.version
    }

    /// Those that have a part of it first.
    private func targets(for entry: FileEntry, among others: [Peer]) -> [Peer] {
        others.filter { peer in
            let state = peer.report.archives[entry.name.archive]
            // It would delete it again, unless a member lists it as its own.
            let isTooOld = entry.isCopy && entry.latest <= state?.deletedUntil ?? .min
            return peer.report.isCore && !peer.report.isLeaving && !peer.report.isFinal && !isTooOld
                && peer.files[entry.name]?.isDamaged != true && peer.files[entry.name]?.form != .open
        }.sorted {
            let (a, b) = (version(of: entry, on: $0), version(of: entry, on: $1))
            return a != b ? a > b : precedes($0.report.node, $1.report.node, for: entry)
        }
    }

    /// The file's own node, then the others in an order that changes with the node and the day.
    private func precedes(_ a: String, _ b: String, for entry: FileEntry) -> Bool {
        func rank(_ node: String) -> UInt64 {
            guard node != entry.name.node else { return 0 }
            let text = Array("\(entry.name.node) \(entry.name.dayStart) \(node)".utf8)
            return max(1, text.withUnsafeBytes { BloomFilter.hash($0, seed: 0) })
        }
        return (rank(a), a) < (rank(b), b)
    }

    /// Whether retention is about to delete this copy.
    private func isExpired(_ entry: FileEntry) -> Bool {
        guard entry.isCopy else { return false }
        guard let origin = peers.first(where: { $0.report.node == entry.name.node }) else {
            return entry.name.node == own.node && own.archives[entry.name.archive]?.hasExpired(entry) == true
        }
        return origin.files[entry.name] == nil
            && origin.report.archives[entry.name.archive]?.hasExpired(entry) == true
    }
}

import Archive
import Broker
import Problems
import Sinks

/// One round after the other: exchange reports, plan, send, delete surplus copies, raise alarms. Confined to the copier's
/// thread. [ADR-0038]
struct CopyRounds {
    struct Outcome {
        var hasSent = false
        /// Whether there is more to send at once.
        var isBehind = false
        /// See ``CopyPlanner/Plan/unprotected``.
        var unprotected = 0
    }

    /// What the round knows of the cluster.
    struct Members {
        let cluster: String
        let all: Set<String>
        let linked: Set<String>
        /// Those that can hold copies, with this node if it is one.
        let cores: Set<String>
    }

    private static let sendTime = Duration.milliseconds(900)
    private static let alarmDelay = Duration.seconds(60)

    private let archive: LocalArchive
    private let reports: ReportBook
    private let link: CopyLink
    private let alarms: AlarmTable
    private var sender: CopySender
    /// Of all that the plan for the finished files depends on, while that plan has nothing to do.
    private var settled: (signature: Int, unprotected: Int)?
    private var originsSignature: Int?
    /// By archive, since when its files have lacked copies without getting fewer, and how many.
    private var lacking: [String: (since: ContinuousClock.Instant, files: Int)] = [:]

    init(_ archive: LocalArchive, _ reports: ReportBook, _ link: CopyLink, alarms: AlarmTable) {
        self.archive = archive
        self.reports = reports
        self.link = link
        self.alarms = alarms
        sender = CopySender(link, archive.store)
    }

    /// - Parameter deadline: set during a handover, which does not yield to other traffic.
    mutating func run(
        _ own: NodeReport, _ files: [ListedFile], _ members: Members, deadline: ContinuousClock.Instant?
    ) throws -> Outcome {
        try link.exchange(own, with: members.cores.intersection(members.linked).filter { $0 != own.node })
        let peers = reports.update(cluster: members.cluster, members: members.all, linked: members.linked)
        let signature = signature(of: [(own, true)] + peers, members)
        updateOrigins(own, peers.map(\.report), signature: signature, members)
        reports.store()
        let isSettled = settled?.signature == signature
        let planner = CopyPlanner(
            own: own,
            peers: peers.map { report, isReachable in
                var report = report
                if isSettled { report.finished = [] }
                return .init(report, isReachable: isReachable, accepts: sender.accepts(report.node))
            }, coreCount: members.cores.count)
        let planned = isSettled ? files.filter { $0.file.form == .open } : files
        let plan = planner.plan(planned.map(\.entry))
        let byName = Dictionary(planned.map { ($0.file.name, $0) }) { $1 }
        for entry in plan.surplus { try byName[entry.name]?.file.delete() }
        let hasSent = sender.send(plan.sends, of: byName, for: Self.sendTime, yields: deadline == nil) {
            deadline.map { max(.seconds(1), $0 - .now) } ?? .seconds(10)
        }
        let isBehind = plan.sends.contains { $0.entry.form != .open }
        let closed = isSettled ? settled?.unprotected ?? 0 : plan.unprotected.count { $0.form != .open }
        if !isSettled { settled = isBehind || plan.lacking.contains { $0.form != .open } ? nil : (signature, closed) }
        updateAlarms(plan, isKeepingUp: hasSent && !isBehind && sender.refusals.isEmpty)
        return Outcome(
            hasSent: hasSent, isBehind: hasSent && isBehind,
            unprotected: closed + plan.unprotected.count { $0.form == .open })
    }

    private func signature(of nodes: [(report: NodeReport, isReachable: Bool)], _ members: Members) -> Int {
        var hasher = Hasher()
        hasher.combine(members.all)
        hasher.combine(members.cores)
        for (report, isReachable) in nodes {
            hasher.combine([report.instance, report.digest])
            hasher.combine(report.unfinished.map(\.name))
            hasher.combine(report.archives)
            hasher.combine(report.defaultCopies)
            hasher.combine([isReachable, report.isLeaving, report.isFinal, sender.accepts(report.node)])
        }
        return hasher.finalize()
    }

    private mutating func updateOrigins(_ own: NodeReport, _ peers: [NodeReport], signature: Int, _ members: Members) {
        guard exchange(&originsSignature, with: signature) != signature else { return }
        reports.prune(
            held: Dictionary(
                ([own] + peers).filter { !$0.isLeaving }.flatMap(\.files).map { ($0.name, $0.version) },
                uniquingKeysWith: max))
        var origins = reports.origins
        origins.states[own.node] = own.archives
        guard origins != archive.store.origins else { return }
        archive.store.origins = origins
        for (sink, _) in archive.sinks { sink.reviewFiles() }
    }

    private mutating func updateAlarms(_ plan: CopyPlanner.Plan, isKeepingUp: Bool) {
        // An open file lacks its newest lines in every round.
        let sent = isKeepingUp ? Set(plan.sends.map(\.entry.name)) : []
        let counts = Dictionary(
            plan.lacking.filter { !sent.contains($0.name) }.map { ($0.name.archive, 1) }, uniquingKeysWith: +)
        for name in lacking.keys where counts[name] == nil {
            lacking[name] = nil
            alarms.deactivate(Alarms.archives.copies.id(of: name))
        }
        for (name, count) in counts {
            let since = lacking[name].flatMap { count >= $0.files ? $0.since : nil } ?? .now
            lacking[name] = (since, count)
            guard .now - since > Self.alarmDelay else { continue }
            let reason = sender.refusals.min { $0.key < $1.key }.map {
                "\($0.key) accepts no copies: \($0.value.reason)"
            }
            alarms.activate(Alarms.archives.copies((archive: name, files: count, refusal: reason)))
        }
    }
}

import Dispatcher
import RuleEngine

/// The rules of one topic on one shard: evaluated together, so that the payload is scanned once.
final class RuleSetRunner {
    let group: RuleGroup
    private let runners: [RuleRunner]
    /// The same, for the message path: read without counting references. ``runners`` keeps them alive.
    private let members: UnsafeMutableBufferPointer<Unmanaged<RuleRunner>>

    /// Whether the evaluation may come some milliseconds after the message: sinks queue anyway, a republish follows at once.
    let mayWait: Bool
    /// Whether one of the rules takes the message in place of a subscriber.
    let consumes: Bool
    /// Whether one of them feeds a sink that has its rows in the log.
    let isStored: Bool
    /// Its sinks with `buffer.replicate: always`.
    private let strictSinks: [SinkHandle]
    let requiresReplication: Bool
    /// Whether one of the rules writes to an archive.
    let archives: Bool
    /// The keys of the archives that are written by rules with other actions too.
    let mixedArchives: UInt64
    /// Its sinks that may ask publishers to wait, and whether one did at that tick.
    private let congestibleSinks: [SinkHandle]
    private var congestion = (tick: -1, isCongested: false)

    /// - Parameter mayWait: whether somebody keeps it for as long as messages may wait for it.
    init(group: RuleGroup, runners: [RuleRunner], mayWait: Bool) {
        self.group = group
        self.runners = runners
        self.mayWait = mayWait && runners.allSatisfy(\.mayWait)
        consumes = runners.contains { $0.rule.consumes }
        isStored = runners.contains { $0.rule.workers.contains(where: \.isStored) }
        strictSinks = runners.flatMap(\.rule.workers).filter(\.requiresReplication)
        congestibleSinks = runners.flatMap(\.rule.workers).filter(\.canCongest)
        archives = runners.contains { $0.rule.workers.contains { $0.archiveKey != 0 } }
        mixedArchives = runners.filter { !$0.rule.onlyArchives }.flatMap(\.rule.workers).reduce(0) {
            $0 | $1.archiveKey
        }
        requiresReplication = !strictSinks.isEmpty
        members = .allocate(capacity: runners.count)
        _ = members.initialize(from: runners.map(Unmanaged.passUnretained))
    }

    /// Whether a QoS 1 or 2 message is to be refused, because its rows must be replicated and cannot be.
    var refusesMessages: Bool { strictSinks.contains(where: \.refusesRows) }

    @inline(__always)
    func isCongested(at tick: Int) -> Bool {
        if congestion.tick != tick { congestion = (tick, congestibleSinks.contains(where: \.isCongested)) }
        return congestion.isCongested
    }

    deinit { members.deallocate() }

    /// The runner of the group's n-th rule.
    @inline(__always)
    func withMember(_ position: Int, _ body: (RuleRunner) -> Void) {
        members[position]._withUnsafeGuaranteedRef(body)
    }
}

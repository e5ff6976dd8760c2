import Dispatcher
import RuleEngine
import RuleState

/// The rules of one topic on one shard: evaluated together, so that the payload is scanned once.
final class RuleSetRunner {
    /// The number of its first rules that have an ``ArchiveShortcut``.
    let shortcuts: Int
    /// The others.
    let group: RuleGroup
    private let runners: [RuleRunner]
    /// The same, for the message path: read without counting references. ``runners`` keeps them alive.
    private let members: UnsafeMutableBufferPointer<Unmanaged<RuleRunner>>

    /// Whether the evaluation may come some milliseconds after the message: sinks queue anyway, a republish follows at once.
    let mayWait: Bool
    /// Whether one of the rules takes the message in place of a subscriber.
    let consumes: Bool
    /// Whether one of them has state, or feeds a sink that has its rows in the log.
    let isStored: Bool
    /// Its sinks with `buffer.replicate: always`.
    private let strictSinks: [SinkHandle]
    let requiresReplication: Bool
    private let states: [StateChannel]
    /// Whether one of the rules writes to an archive.
    let archives: Bool
    /// The keys of the archives that are written by rules with other actions too.
    let mixedArchives: UInt64
    /// The disabled rules that would have taken its events, for their traces.
    let disabled: [InstalledRule]
    /// Of the rules that may be skipping their inputs.
    var skipWatches: [SkipWatch]
    /// Its sinks that may ask publishers to wait, and whether one did at that tick.
    private let congestibleSinks: [SinkHandle]
    private var congestion = (tick: -1, isCongested: false)
    private var fullRules: FullRules

    /// - Parameter mayWait: whether somebody keeps it for as long as messages may wait for it.
    init(runners: [RuleRunner], disabled: [InstalledRule], mayWait: Bool) {
        self.disabled = disabled
        shortcuts = runners.prefix { $0.archive != nil }.count
        group = RuleGroup(runners.dropFirst(shortcuts).map(\.rule.compiled))
        self.runners = runners
        fullRules = FullRules(runners.map(\.rule))
        skipWatches = runners.compactMap(\.skipWatch)
        self.mayWait = mayWait && runners.allSatisfy(\.mayWait)
        consumes = runners.contains { $0.rule.consumes }
        states = runners.compactMap(\.rule.state)
        isStored = !states.isEmpty || runners.contains { $0.rule.directWorkers.contains(where: \.isStored) }
        strictSinks = runners.flatMap(\.rule.directWorkers).filter(\.requiresReplication)
        congestibleSinks = runners.flatMap(\.rule.directWorkers).filter(\.canCongest)
        archives = runners.contains { $0.rule.archives }
        mixedArchives = runners.filter { !$0.rule.onlyArchives }.flatMap(\.rule.directWorkers).reduce(0) {
            $0 | $1.archiveKey
        }
        requiresReplication = !strictSinks.isEmpty
        members = .allocate(capacity: runners.count)
        _ = members.initialize(from: runners.map(Unmanaged.passUnretained))
    }

    /// Whether a QoS 1 or 2 message is to be refused, because its rows or inputs must be in the session log and cannot be.
    var refusesMessages: Bool {
        refusingSink != nil || states.contains(where: \.refusesMessages)
    }

    /// See ``InstalledRule/isFull``.
    var isFull: Bool { fullRules.isAnyFull }
    var refusingSink: SinkHandle? { strictSinks.first(where: \.refusesRows) }
    var isMovingRows: Bool { congestibleSinks.contains(where: \.isMovingRows) }
    var hasMovableRows: Bool { congestibleSinks.contains(where: \.hasMovableRows) }

    @inline(__always)
    func isCongested(at tick: Int) -> Bool {
        if congestion.tick != tick { congestion = (tick, isCongested) }
        return congestion.isCongested
    }

    var isCongested: Bool {
        congestibleSinks.contains(where: \.isCongested) || states.contains(where: \.holdsPublishers)
    }

    /// The archives that its rules write to, each once.
    private(set) lazy var archiveSinks = runners.flatMap(\.rule.directWorkers).reduce(into: [SinkHandle]()) {
        found, sink in
        if sink.archiveKey != 0, !found.contains(where: { $0 === sink }) { found.append(sink) }
    }

    var isOverfull: Bool { congestibleSinks.contains(where: \.isOverfull) }

    deinit { members.deallocate() }

    /// The runner of its n-th rule.
    @inline(__always)
    func withMember(_ position: Int, _ body: (RuleRunner) -> Void) {
        members[position]._withUnsafeGuaranteedRef(body)
    }
}

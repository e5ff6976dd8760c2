import Buffers
import CRaft
import Glibc
import Logging
import Synchronization

/// The engine's side of a ``RaftNode``. Owner of everything that is not under a lock: the thread that starts it until the engine's
/// own thread runs, then that one.
final class RaftEngine: @unchecked Sendable {
    /// A closure that is a `Mutex`'s value itself is wrapped in two more thunks by every `withLock`, until a call
    /// overflows the stack.
    struct Observer {
        let body: @Sendable (ConsensusStatus) -> Void
    }

    let configuration: RaftConfiguration
    let machine: any StateMachine
    let log: Logger
    let dial: RaftNode.Dial

    let inbox = Inbox()
    let published = Mutex(ConsensusStatus())
    let observer = Mutex<Observer?>(nil)
    let snapshots = Mutex(ConsensusSnapshots())

    var core: OpaquePointer?
    /// The entry that the machine's state reflects. After a start from the cache it is ahead of what the library has applied.
    var machineIndex: UInt64 = 0
    var isEnding = false
    var failure: String?

    // Proposals: those that wait, and the entries under way.
    var waiting: [Proposal] = []
    var nextWaiting = 0
    var underWay: [UInt64: SubmittedEntry] = [:]
    var tokenOfIndex: [UInt64: UInt64] = [:]
    var nextToken: UInt64 = 0
    /// Of the loop's clock, while the library has no room for entries.
    var withoutRoomSince: UInt64?

    var changes: [PendingChange] = []
    var runningChange: UInt64?

    /// Whether a member that has lost entries is being made one anew.
    var isReadmitting = false

    // The cache.
    let cacheWriter: CacheWriter
    /// Encoded, but ahead of the log on this node's disk: a leader applies what a majority of others has stored.
    var earlyCache: EncodedState?
    var cachedIndex: UInt64 = 0
    var cacheDue: UInt64?
    var cacheNotBefore: UInt64 = 0

    var configurationSignature: UInt64?
    var isMarked = false

    init(_ configuration: RaftConfiguration, machine: any StateMachine, log: Logger, dial: @escaping RaftNode.Dial) {
        self.configuration = configuration
        self.machine = machine
        self.log = log
        self.dial = dial
        cacheWriter = CacheWriter(path: configuration.cacheFile)
    }

    func makeToken() -> UInt64 {
        nextToken += 1
        return nextToken
    }

    // MARK: Life

    func open() throws(ConsensusStartError) {
        try AtomicFile.makeFolder(configuration.logFolder)
        isMarked = AtomicFile.exists(configuration.markFile)
        if configuration.bootstraps, !isMarked { try forgetHalfFounded() }
        let cache = try LocalCache.read(configuration.cacheFile)
        if let cache {
            do { try machine.restore(cache.state) } catch {
                throw ConsensusStartError(.unusable, "\(configuration.cacheFile) cannot be used: \(error)")
            }
            machineIndex = cache.index
            cachedIndex = cache.index
        }
        let core = try create(cache)
        self.core = core
        do throws(ConsensusStartError) {
            try bootstrapIfWanted(core)
            var error = CErrorText()
            try check(error.use { craft_start(core, $0) }, error)
            try cacheWriter.start()
        } catch {
            discard()
            throw error
        }
        inbox.open(core)
        publish(core)
    }

    /// Instead of ``run()``.
    func discard() {
        _ = inbox.close()
        if let core { craft_destroy(core) }
        core = nil
        cacheWriter.end()
    }

    /// The engine's thread.
    func run() {
        guard let core else { return }
        craft_run(core)
        let (proposals, jobs) = inbox.close()
        endJobs(jobs)
        endProposals(proposals)
        endChanges()
        publishEnd()
        craft_destroy(core)
        self.core = nil
        cacheWriter.end()
    }

    private func create(_ cache: LocalCache?) throws(ConsensusStartError) -> OpaquePointer {
        var error = CErrorText()
        var result: Int32 = 0
        var hooks = RaftEngine.hooks
        // Not retained: the engine outlives its core, which ends in run() or discard().
        hooks.context = Unmanaged.passUnretained(self).toOpaque()
        let core = configuration.name.withCString { name in
            configuration.logFolder.withCString { folder in
                var options = craft_options()
                options.id = configuration.id
                options.name = name
                options.directory = folder
                options.election_milliseconds = configuration.electionMilliseconds
                options.heartbeat_milliseconds = configuration.heartbeatMilliseconds
                options.snapshot_entries = configuration.snapshotEntries
                options.snapshot_bytes = configuration.snapshotBytes
                options.trailing_entries = configuration.trailingEntries
                options.trailing_bytes = configuration.trailingBytes
                options.segment_bytes = configuration.segmentBytes
                options.applied_index = cache?.index ?? 0
                options.applied_term = cache?.term ?? 0
                options.has_taken_part = isMarked
                return error.use { craft_create(&options, &hooks, &result, $0) }
            }
        }
        guard let core else { throw Self.startError(result, error) }
        return core
    }

    /// The library founds a log by writing a term, then the first entry, which says who is in the group. One that ended in between has none, and
    /// would wait for ever to be added to a group.
    private func forgetHalfFounded() throws(ConsensusStartError) {
        let files = try AtomicFile.names(in: configuration.logFolder)
        guard files.allSatisfy({ $0.hasPrefix("metadata") || $0.hasPrefix("tmp-") }) else { return }
        for file in files { try AtomicFile.remove("\(configuration.logFolder)/\(file)") }
    }

    /// A log that exists is no error: this is asked for at each start of a lone node.
    private func bootstrapIfWanted(_ core: OpaquePointer) throws(ConsensusStartError) {
        guard configuration.bootstraps, !isMarked else { return }
        var error = CErrorText()
        var member = craft_member(ConsensusMember(id: configuration.id, name: configuration.name, role: .voter))
        let result = error.use { craft_bootstrap(core, &member, 1, $0) }
        if result != Int32(CRAFT_NOT_PRISTINE.rawValue) { try check(result, error) }
    }

    private func check(_ result: Int32, _ error: CErrorText) throws(ConsensusStartError) {
        if result != 0 { throw Self.startError(result, error) }
    }

    static func startError(_ result: Int32, _ error: CErrorText) -> ConsensusStartError {
        switch craft_result(rawValue: UInt32(bitPattern: result)) {
        case CRAFT_DAMAGED: ConsensusStartError(.damaged, error.text)
        case CRAFT_MISSING_ENTRIES: ConsensusStartError(.entriesMissing, error.text)
        default: ConsensusStartError(.unusable, error.text)
        }
    }

    // MARK: Turns

    func drain() {
        guard let core else { return }
        let (proposals, jobs) = inbox.take()
        for job in jobs { perform(job, core) }
        waiting += proposals
        submitWaiting(core)
        beginNextChange(core)
    }

    private func perform(_ job: EngineJob, _ core: OpaquePointer) {
        switch job {
        case .change(let change, let completion): addChange(change, completion, core)
        case .dialed(let token, let descriptor): craft_dialed(core, token, descriptor)
        case .accepted(let descriptor, let id, let name): craft_accepted(core, id, name, descriptor)
        case .stop:
            isEnding = true
            // As long as the log is open, and can say of which term its entries are.
            writeCache(core)
            encodeCache(core)
            writeCache(core)
            craft_stop(core)
        }
    }

    private func endJobs(_ jobs: [EngineJob]) {
        for job in jobs {
            switch job {
            case .change(_, let completion): completion(.failure(.refused("the node is stopping")))
            case .dialed(_, let descriptor): if descriptor >= 0 { close(descriptor) }
            case .accepted(let descriptor, _, _): close(descriptor)
            case .stop: break
            }
        }
    }

    func turn(changed: Bool) {
        guard let core else { return }
        if let problem = craft_problem(core) { fail(String(cString: problem)) }
        if changed { publish(core) }
        publishSnapshots(core)
        beginNextChange(core)
        submitWaiting(core)
        if let cacheDue, earlyCache == nil, craft_now(core) >= cacheDue { encodeCache(core) }
        writeCache(core)
    }

    func fail(_ reason: String) {
        guard failure == nil else { return }
        failure = reason
        log.error(
            "The Raft log has stopped on this node.",
            metadata: ["log.group": "\(configuration.group)", "reason": "\(reason)"])
    }

    // MARK: The machine

    /// - Returns: false to halt.
    func apply(index: UInt64, entry: UnsafeRawBufferPointer) -> Bool {
        guard index > machineIndex else { return true }
        guard let commands = EntryBatch.decode(entry) else {
            fail("entry \(index) of the Raft log has a format that this version cannot read")
            return false
        }
        let token = tokenOfIndex[index]
        for command in commands {
            switch machine.apply(index: index, command: command) {
            case .result(let bytes): if let token { underWay[token]?.results.append(bytes) }
            case .unknown(let reason):
                fail("entry \(index) of the Raft log needs a newer version: \(reason)")
                return false
            }
        }
        machineIndex = index
        if cacheDue == nil, let core {
            cacheDue = max(craft_now(core) + configuration.cacheMilliseconds, cacheNotBefore)
        }
        return true
    }

    /// - Returns: false when it is not the time: the state is ahead of the log after a start from the cache.
    func encodeSnapshot(index: UInt64, into chunks: OpaquePointer) -> Bool {
        guard machineIndex <= index, failure == nil else { return false }
        return machine.encodeSnapshot().allSatisfy { chunk in
            chunk.withUnsafeBytes { craft_chunks_add(chunks, $0.baseAddress, $0.count) } == 0
        }
    }

    func restore(index: UInt64, _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard index > machineIndex else { return true }
        do { try machine.restore([UInt8](bytes)) } catch {
            fail("the snapshot at entry \(index) cannot be used: \(error)")
            return false
        }
        machineIndex = index
        return true
    }

    private func encodeCache(_ core: OpaquePointer) {
        cacheDue = nil
        let term = craft_term_of(core, machineIndex)
        guard configuration.cachesState, failure == nil, machineIndex > cachedIndex, term != 0 else { return }
        let began = MonotonicClock.milliseconds
        earlyCache = EncodedState(index: machineIndex, term: term, machine.encodeSnapshot())
        if earlyCache == nil { log.error("Out of memory for the cache of the replicated state.") }
        // A large state is written less often: encoding takes a twentieth of this thread's time at most.
        cacheNotBefore = craft_now(core) + 20 * UInt64(MonotonicClock.milliseconds - began)
    }

    /// Once the log on disk reaches as far as the state: a start with a shorter one is refused.
    private func writeCache(_ core: OpaquePointer) {
        guard failure == nil, let state = earlyCache, craft_stored_index(core) >= state.index else { return }
        earlyCache = nil
        cachedIndex = state.index
        if let problem = cacheWriter.write(state) {
            log.warning("Cannot write the cache of the replicated state.", metadata: ["reason": "\(problem)"])
        }
    }
}

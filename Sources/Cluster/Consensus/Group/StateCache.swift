import Buffers
import Logging
import Storage

/// The state as last applied here, in a file. A node runs by it before it has heard from a leader, because the commit index
/// is not stored. It also proves how far the Raft log must reach.
struct StateCache {
    private let configuration: RaftConfiguration
    private let inbox: Inbox
    private let logger: Logger
    private var cachedIndex: UInt64
    /// Encoded, but ahead of the log on this node's disk: a member applies what a majority of the others has stored.
    private var early: Chunks?
    private var dueAt: Int64?
    private var notBefore: Int64 = 0
    private var task: (any BackgroundTask)?

    init(index: UInt64, _ configuration: RaftConfiguration, inbox: Inbox, logger: Logger) {
        cachedIndex = index
        self.configuration = configuration
        self.inbox = inbox
        self.logger = logger
    }

    var deadline: Int64 { early == nil ? dueAt ?? .max : .max }

    mutating func advance(_ applier: Applier, _ member: RaftMember) {
        guard configuration.cachesState else { return }
        let now = member.core.now
        if dueAt == nil, applier.machineIndex > cachedIndex {
            dueAt = max(now + Int64(configuration.cacheMilliseconds), notBefore)
        }
        if now >= deadline { encode(applier, member) }
        guard task == nil, let state = takeStored(member) else { return }
        task = configuration.runtime.run("raft-cache") { [configuration, inbox] in
            inbox.add(.cacheWritten(Self.write(state, configuration)))
        }
    }

    mutating func written(_ error: StorageError?) {
        task = nil
        guard let error else { return }
        logger.warning("Cannot write the cache of the replicated state.", metadata: ["reason": "\(error)"])
    }

    /// Blocks.
    /// - Parameter applier: nil if the machine's state is not to be trusted.
    mutating func close(_ applier: Applier?, _ member: RaftMember) {
        task?.wait()
        guard configuration.cachesState, let applier else { return }
        if applier.machineIndex > cachedIndex, applier.machineIndex <= member.writer.storedIndex {
            encode(applier, member)
        }
        if let state = takeStored(member) { written(Self.write(state, configuration)) }
    }

    private mutating func encode(_ applier: Applier, _ member: RaftMember) {
        dueAt = nil
        cachedIndex = applier.machineIndex
        guard let term = member.log.term(at: cachedIndex) else { return }
        let began = configuration.runtime.now
        early = Chunks(index: cachedIndex, term: term, applier.machine.encodeSnapshot())
        // Encoding takes at most a twentieth of the group's time.
        notBefore = began + 20 * (configuration.runtime.now - began)
    }

    /// A start with a log that ends before the cache is refused.
    private mutating func takeStored(_ member: RaftMember) -> Chunks? {
        guard let state = early, state.index <= member.writer.storedIndex else { return nil }
        return early.take()
    }

    private static func write(_ state: Chunks, _ configuration: RaftConfiguration) -> StorageError? {
        do {
            try configuration.files.replaceFile(configuration.cacheFile, with: OutputBuffer.encode(state.encode))
            return nil
        } catch { return error }
    }
}

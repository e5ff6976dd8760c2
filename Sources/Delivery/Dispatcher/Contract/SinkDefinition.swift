package import Logging
package import RowQueue
package import RuleEngine

/// Waits for the I/O of the sinks that share a thread.
package protocol Poller: AnyObject, Sendable {
    /// Makes ``run(until:)`` return. Any thread; never blocks.
    func wakeUp()
    /// Handles one round of events, or returns at the deadline, which is in monotonic nanoseconds.
    func run(until deadline: Int64)
    /// After the last sink has closed.
    func shutDown()
}

/// What a sink is made with.
package struct SinkContext {
    /// Of its thread.
    package let poller: any Poller
    /// Of the action's version that the sink is made for.
    package internal(set) var settings = WorkerSettings()
    package let log: DeliveryLog
    package let logger: Logger
}

/// Where `dead_letter` sends an action's dead letters instead of the node's queue.
package enum DeadLetterTarget: Sendable {
    /// `file:failed`.
    case action(String)
    case republish(RepublishArguments)
}

/// A sink as its settings describe it, before it runs.
package struct SinkDefinition: Sendable {
    /// A thread that all sinks with the same name for it share. Their writes must not block.
    package struct SharedThread: Sendable {
        let name: String
        let makePoller: @Sendable () throws(SinkFailure) -> any Poller

        package init(_ name: String, makePoller: @escaping @Sendable () throws(SinkFailure) -> any Poller) {
            self.name = name
            self.makePoller = makePoller
        }
    }

    package let name: String
    /// EMQX's name of the type: `http`, `file`, `console`.
    package let type: String
    package var worker: WorkerSettings
    package let renderer: any RowRenderer
    /// Called on the sink's thread, for each opening.
    package var makeSink: @Sendable (SinkContext) throws(SinkFailure) -> any Sink
    /// Nil for a thread of its own, with a ``SocketPoller``, where a write may block.
    package var thread: SharedThread?
    /// Finds what would keep the sink from running on this node, before rules are activated.
    package var check: @Sendable () throws(SinkFailure) -> Void = {}
    /// What the delivery log counts responses by; empty if the sink logs no requests.
    package var responseClasses: [String] = []
    /// The server that gets the rows. A row that cannot be rendered again is sent to no other.
    package var origin: String?
    /// The PEM file that it presents to its server.
    package var clientCertificateFile: String?
    /// Empty to store dead letters in the node's queue.
    package var deadLetterTargets: [DeadLetterTarget] = []
    /// Nil unless it publishes its receiver's responses. Its batches then have one row.
    package var reply: (any ReplyRenderer)?
    /// Why this node cannot run the action. It then only queues the rows. [ADR-0065]
    package var unavailability: String?
    /// Whether its rows get a ``ReplyRequest`` even without ``reply``, for the node that sends them.
    package var storesReplyRequests = false
    /// Of an archive, its ``RowTrace/key(ofArchive:)``; else 0. The bodies of its frames end with lines of ``TraceRecord``.
    package var archiveKey: UInt64 = 0
    /// Whether it is an archive that stores rows as they are, so that a shard may pack them without its renderer.
    package var takesPackedRows = false
    /// Unless it is an archive: appends the text of a body that ``RowHeader/Flags/isPacked``, for an archive's dead letters
    /// that are replayed to it.
    package var unpack: RowUnpacker?
    /// Called on the sink's thread with the rows that have ended undelivered since the last call.
    package var onLoss: (@Sendable (LostRows) -> Void)?

    package init(
        name: String, type: String, worker: WorkerSettings, renderer: any RowRenderer,
        makeSink: @escaping @Sendable (SinkContext) throws(SinkFailure) -> any Sink
    ) {
        self.name = name
        self.type = type
        self.worker = worker
        self.renderer = renderer
        self.makeSink = makeSink
    }

    package var id: String { "\(type):\(name)" }
    /// See ``ActionIdentity/origin``.
    var originHash: UInt64 { origin.map { stableHash(text: $0) } ?? 0 }
    var keepsExpiredRows: Bool { worker.keepsExpiredRows || !deadLetterTargets.isEmpty || reply != nil }

    /// Adds what its queue has to know of it.
    package func describe(in identity: inout ActionIdentity) {
        identity.origin = originHash
        identity.isShareable = renderer.rowStorage != .none
        identity.replicates = worker.replicates
        identity.isUnavailable = unavailability != nil
    }
}

/// One version of an action, as its worker runs it. Immutable.
final class SinkVersion: Sendable {
    let definition: SinkDefinition
    let format: RowFormat
    /// See ``ActionIdentity/destination``.
    let destination: UInt64
    var settings: WorkerSettings { definition.worker }

    /// - Parameter content: see ``ActionIdentity/content``.
    init(_ definition: SinkDefinition, content: UInt64, destination: UInt64, catalog: ActiveCatalog) {
        self.destination = destination
        self.definition = definition
        format = RowFormat(
            definition.renderer, settings: definition.worker, content: content, origin: definition.originHash,
            unpack: definition.unpack, catalog: catalog)
    }
}

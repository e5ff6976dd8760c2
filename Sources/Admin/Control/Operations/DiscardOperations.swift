import Broker
import Dispatcher
import Logging
import RowQueue

/// Discards the backlog of an action or a session, in the whole cluster.
package enum DiscardOperations {
    package struct Request: ControlMessage {
        /// An action's name, or a client id.
        package var id: String
        /// Unless this is true, nothing changes and the result is a preview.
        package var confirm: Bool

        package init(id: String, confirm: Bool) {
            self.id = id
            self.confirm = confirm
        }

        fileprivate var audited: String { confirm ? id : "\(id) dry_run=true" }
    }

    package struct Discarded: ControlMessage {
        package var id: String
        /// The rows or messages that were discarded, or in a preview would be.
        package var discarded: Int
        package var dryRun: Bool
        /// An action's dead letters, which stay; nil for a session.
        package var deadLetters: Int?
        /// The nodes that have not taken part, and keep the rows that only they have; nil if there is none.
        package var missingNodes: [String]?
    }

    /// One node's part in an action's backlog.
    private struct Share: ControlMessage {
        var rows: Int
        var deadLetters: Int
        /// Whether the node's count includes the replicated rows.
        var isLeader: Bool
    }

    static let all: [any AnyControlOperation] = [action, session, sessionHere, share, hold, discardHere, release]

    package static let session = ControlOperation<Request, Discarded>.change("queues.discard-session", audit: \.audited)
    {
        plane, caller, request in
        plane.node.otherNodes(withClient: request.id).isEmpty
            ? try sessionHere.body(plane, caller, request)
            : try plane.run(sessionHere, request, as: caller, atClient: request.id)
    }

    private static let sessionHere = ControlOperation<Request, Discarded>.change(
        "queues.discard-session-here", audit: \.audited
    ) { plane, _, request in
        if request.confirm, plane.cluster != nil, !plane.rules.active.runtime.queues.shared.conditions.contains(.served)
        {
            throw noLeader
        }
        guard let count = try ClientAdministration(plane.node).discardQueue(of: request.id, isDryRun: !request.confirm)
        else { throw ControlError(.notFound, "the client \"\(request.id)\" has no session") }
        return Discarded(id: request.id, discarded: count, dryRun: !request.confirm)
    }

    package static let action = ControlOperation<Request, Discarded>.change("queues.discard", audit: \.audited) {
        plane, caller, request in
        let queue = try queue(request.id, plane)
        let target = Target(id: queue.action.id)
        let shares = try plane.gather(share, target, as: caller)
        if let failure = shares.failures.first(where: { $0.error.kind == .conflict }) { throw failure.error }
        guard !queue.isReplicated || shares.values.contains(where: \.isLeader) else { throw noLeader }
        var result = Discarded(
            id: target.id, discarded: shares.values.reduce(0) { $0 + $1.rows }, dryRun: !request.confirm,
            deadLetters: shares.values.reduce(0) { $0 + $1.deadLetters },
            missingNodes: shares.failures.isEmpty ? nil : shares.failures.map(\.node))
        guard request.confirm else { return result }

        let nodes = shares.answers.map(\.node)
        let outcome = Result { () throws(ControlError) in
            _ = try all(plane.gather(hold, target, as: caller, on: nodes), "nothing was discarded")
            return try all(
                plane.gather(discardHere, target, as: caller, on: nodes), "some rows may have been discarded")
        }
        // A node that misses this step resumes by itself.
        _ = try plane.gather(release, target, as: caller, on: nodes)
        result.discarded = try outcome.get().reduce(0, +)
        return result
    }

    private static let share = ControlOperation<Target, Share>.query("queues.discard-share", .administer) {
        plane, _, action in
        let (queue, queues) = (try queue(action.id, plane), plane.rules.active.runtime.queues)
        guard !queue.isMoving || !queue.action.replicates else {
            throw ControlError(
                .conflict,
                "\(plane.nodeName) is moving rows of this action to the core nodes\nNext: try again in a moment")
        }
        plane.rules.active.settle()
        let isLeader = queues.deadLetters.hasShared
        return Share(
            rows: queue.ownRows + (isLeader ? queue.sharedRows : 0),
            deadLetters: try queues.deadLetters.countsBySink()[action.id] ?? 0, isLeader: isLeader)
    }

    private static let hold = ControlOperation<Target, Done>.query("queues.discard-hold", .administer) {
        plane, _, action in
        try plane.rules.active.runtime.hold(queue(action.id, plane))
        return Done()
    }.slow

    private static let discardHere = ControlOperation<Target, Int>.change("queues.discard-here", audit: \.id) {
        plane, _, action in
        let rows = try plane.rules.active.runtime.discard(queue(action.id, plane))
        plane.logger.info(
            "An operator discarded an action's queued rows.",
            metadata: ["sink.name": "\(action.id)", "sink.discarded": "\(rows)"])
        return rows
    }

    private static let release = ControlOperation<Target, Done>.query("queues.discard-release", .administer) {
        plane, _, action in
        plane.rules.active.runtime.release(try queue(action.id, plane))
        return Done()
    }

    private static let noLeader = ControlError(
        .unavailable, "the session log has no leader, so nothing can be discarded\nNext: sluice ctl cluster status")

    /// An action that is disabled or cannot run has a queue too.
    private static func queue(_ name: String, _ plane: ControlPlane) throws(ControlError) -> ActionQueue {
        let queues = plane.rules.active.runtime.queues.queues.filter { !$0.isRemoved }
        if let queue = queues.first(where: { $0.action.id == name }) { return queue }
        let id = try SinkNames.one(name, among: plane.rules.active.sinkDescriptions).id
        guard let queue = queues.first(where: { $0.action.id == id }) else {
            throw SinkNames.notFound(name, among: queues.map(\.action.id))
        }
        return queue
    }

    /// - Throws: unless every node has done its step.
    private static func all<Value>(_ step: Gathered<Value>, _ effect: String) throws(ControlError) -> [Value] {
        guard let failure = step.failures.first else { return step.values }
        throw ControlError(
            .unavailable, "\(failure.node): \(failure.error.message); \(effect)\nNext: run the command again")
    }
}

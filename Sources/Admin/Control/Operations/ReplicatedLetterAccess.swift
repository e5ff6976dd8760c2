import Dispatcher
import RowQueue

/// Lets any node answer for the dead letters of replicated rows, which the leader of the session log has.
enum ReplicatedLetterAccess {
    static let isLeader = ControlOperation<Empty, Bool>.query("dlq.leader") { plane, _, _ in
        plane.rules.active.runtime.queues.deadLetters.hasShared
    }

    /// Runs an operation on this node's letters and, if the query asks for it, on the leader's replicated ones.
    static func run<Response>(
        _ operation: ControlOperation<DeadLetterQuery, Response>, _ query: DeadLetterQuery, _ plane: ControlPlane,
        _ caller: Caller, local: () throws -> Response, merge: (_ local: Response, _ replicated: Response) -> Response
    ) throws -> Response {
        let queues = plane.rules.active.runtime.queues
        guard query.replicated == .included, queues.shared.conditions.contains(.replicated),
            !queues.deadLetters.hasShared
        else { return try local() }
        guard let leader = try plane.gather(isLeader, Empty(), as: caller).answers.first(where: \.value)?.node else {
            throw ControlError(
                .unavailable,
                "the cores have no leader, so the dead letters of replicated rows cannot be read\n"
                    + "Next: sluice ctl cluster status; --all-nodes reaches each node's local dead letters")
        }
        var forwarded = query
        forwarded.replicated = .only
        guard let own = try found(local) else { return try plane.run(operation, forwarded, as: caller, on: leader) }
        return try found { try plane.run(operation, forwarded, as: caller, on: leader) }.map { merge(own, $0) } ?? own
    }

    private static func found<Response>(_ body: () throws -> Response) throws -> Response? {
        do { return try body() } catch let error as ControlError where error.kind == .notFound { return nil }
    }
}

import Broker
import Control
import Dispatcher
import RuleState
import Windows

/// What the archives and the cluster know of the ids that a trace meets in stateful rules. Blocks.
final class StateEvidence {
    struct Question: ControlMessage {
        var id: String
        var rule: String
        var isMessage: Bool
    }

    struct Answer: ControlMessage {
        var node: String
        /// A ``StatePlace``; nil unless the node leads the session log.
        var code: String?

        var place: StatePlace { code.flatMap(StatePlace.init) ?? .unknown }
        var isGone: Bool { place == .nowhere || place == .unknown }
    }

    /// The actions' queues, and their dead letters of one id.
    struct Actions {
        var queues: [MessageTrace.QueueState] = []
        var deadLetters: [MessageTrace.Step] = []
    }

    static let here = ControlOperation<Question, Answer>.query("trace.state-here") { plane, _, question in
        guard let id = StateTraceID(question.id) else {
            throw ControlError(.invalid, "the id \"\(question.id)\" is not 32 hexadecimal digits")
        }
        let place = plane.rules.active.statePlace(of: id, isMessage: question.isMessage, in: question.rule)
        return Answer(node: plane.nodeName, code: place?.rawValue)
    }.slow

    /// The traced message, with what the searches have noted as missing.
    private(set) var trace: MessageTrace
    private let plane: ControlPlane
    private let caller: Caller
    private let deadline = ContinuousClock.now + .seconds(20)

    init(_ trace: MessageTrace, _ plane: ControlPlane, _ caller: Caller) {
        self.trace = trace
        self.plane = plane
        self.caller = caller
    }

    /// Whether no further row should be followed.
    var isOverdue: Bool { .now > deadline }

    func records(of id: String) throws -> [ArchivedRecord] {
        let own = trace.id
        trace.id = id
        defer { trace.id = own }
        return try TraceSearch.records(&trace, plane)
    }

    func place(of id: String, in rule: String) throws -> Answer {
        let question = Question(id: id, rule: rule, isMessage: id == trace.id)
        let answer = try ask(question)
        guard answer.code == StatePlace.unknown.rawValue else { return answer }
        // A load, or a write to the leader's disk, takes a moment.
        plane.node.runtime.sleep(milliseconds: 100)
        return try ask(question)
    }

    private func ask(_ question: Question) throws -> Answer {
        let own = try Self.here.body(plane, caller, question)
        guard own.code == nil else { return own }
        return try plane.gather(Self.here, question, as: caller).values.first { $0.code != nil } ?? own
    }

    func actions(of id: String) throws -> Actions {
        let found = try plane.gather(TraceOperations.here, .init(id: id, isRecorded: true), as: caller).values
        return Actions(
            queues: found.flatMap { $0.queues ?? [] },
            deadLetters: found.flatMap(\.steps).filter { $0.outcome == TraceResult.deadLetter.rawValue })
    }
}

import Access
import Logging
import RuleEngine

/// An active declaration, validation or transformation, with its counts.
final class InstalledCheck: Sendable {
    enum Definition: Sendable {
        case declaration(PayloadDeclaration)
        case validation(PayloadValidation)
        case transformation(MessageTransformation)
    }

    let definition: Definition
    /// `payload:orders`, `validation:orders` or `transformation:orders`.
    let id: String
    let name: String
    let filters: [String]
    let onInvalid: PayloadDeclaration.InvalidAction
    /// A message's checks run in this order.
    let position: Int
    /// It passes to the next rule set's object while the definition stays the same.
    let statistics: CheckStatistics
    private let contentHash: String

    /// The declarations, and then the validations and the transformations as they are written.
    static func all(
        _ declarations: [PayloadDeclaration], _ validations: [PayloadValidation],
        _ transformations: [MessageTransformation], replacing previous: [InstalledCheck]
    ) -> [InstalledCheck] {
        let byID = Dictionary(previous.map { ($0.id, $0) }) { first, _ in first }
        let definitions =
            declarations.map(Definition.declaration) + validations.map(Definition.validation)
            + transformations.map(Definition.transformation)
        return definitions.enumerated().map { InstalledCheck($1, position: $0, previous: byID) }
    }

    private init(_ definition: Definition, position: Int, previous: [String: InstalledCheck]) {
        switch definition {
        case .declaration(let declaration):
            id = "payload:\(declaration.name)"
            name = declaration.name
            filters = declaration.topics
            onInvalid = declaration.onInvalid
            contentHash = declaration.contentHash
        case .validation(let validation):
            id = "validation:\(validation.name)"
            name = validation.name
            filters = validation.topics
            onInvalid = validation.onInvalid
            contentHash = validation.contentHash
        case .transformation(let transformation):
            id = "transformation:\(transformation.name)"
            name = transformation.name
            filters = transformation.topics
            onInvalid = transformation.onFailure
            contentHash = transformation.contentHash
        }
        self.definition = definition
        self.position = position
        if let running = previous[id], running.contentHash == contentHash {
            statistics = running.statistics
        } else {
            statistics = CheckStatistics()
        }
    }

    var declaration: PayloadDeclaration? {
        if case .declaration(let declaration) = definition { declaration } else { nil }
    }

    var transformation: MessageTransformation? {
        if case .transformation(let transformation) = definition { transformation } else { nil }
    }

    var kind: StaticString {
        switch definition {
        case .declaration: "declaration"
        case .validation: "validation"
        case .transformation: "transformation"
        }
    }

    /// For sentences: `the declaration orders`.
    var title: String { "the \(kind) \(name)" }

    /// Whether no check applies to the message, because it deletes a retained one. [MQTT-3.3.1-6]
    static func exempts(_ message: MessageView) -> Bool { message.traits.isRetained && message.payload.isEmpty }

    /// Resets the context's arena.
    func fault(of event: MessageEvent, in context: EvaluationContext) -> PayloadFault? {
        context.arena.reset()
        switch definition {
        case .declaration(let declaration): return context.fault(of: event.message.payload, under: declaration)
        case .validation(let validation): return validation.fault(of: event, in: context)
        case .transformation: preconditionFailure("Only TransformationStage runs a transformation.")
        }
    }
}

/// The checks of one topic on one shard, which its route caches. Confined to its shard.
final class TopicChecks {
    struct Member {
        let check: InstalledCheck
        let counters: CheckCounters
    }

    /// The declaration, if the topic has one, and the validations.
    let members: [Member]
    let declaration: PayloadDeclaration?
    let transformations: [(Member, MessageTransformation)]
    /// Whether a transformation may give a message other subscribers, rules or storage.
    let changesRouting: Bool

    init(_ checks: [InstalledCheck], shard: Int) {
        let all = checks.sorted { $0.position < $1.position }.map {
            Member(check: $0, counters: $0.statistics.counters(of: shard))
        }
        members = all.filter { $0.check.transformation == nil }
        declaration = members.first?.check.declaration
        transformations = all.compactMap { member in member.check.transformation.map { (member, $0) } }
        changesRouting = transformations.contains { $1.changesRouting }
    }

    /// The declaration, if it has that format.
    var sparkplug: Member? { declaration?.format == .sparkplug ? members[0] : nil }
}

/// A message's failure of one check.
struct CheckFailure {
    let check: InstalledCheck
    let fault: PayloadFault
    /// What is done with the message.
    var action: PayloadDeclaration.InvalidAction

    var rejection: MessageRejection {
        check.transformation == nil
            ? .invalidPayload(check: check.title, fault: fault.description)
            : .failedTransformation(check: check.title, fault: fault.description)
    }

    /// For its log line.
    func metadata(about message: InvalidMessage) -> Logger.Metadata {
        [
            "payload.check": "\(check.id)", "payload.action": "\(action.rawValue)",
            "client.id": "\(message.clientID.bounded)", "message.topic": "\(message.topic.bounded)",
            "error": "\(fault.description.escaped)",
        ]
    }
}

extension CheckFailure {
    /// - Parameter isFromClient: whether there is a connection that `disconnect` can close.
    init(check: InstalledCheck, fault: PayloadFault, isFromClient: Bool) {
        self.init(
            check: check, fault: fault,
            action: check.onInvalid == .disconnect && !isFromClient ? .reject : check.onInvalid)
    }
}

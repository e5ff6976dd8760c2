import RuleEngine

/// An active declaration or validation, with its counts.
final class InstalledCheck: Sendable {
    enum Definition: Sendable {
        case declaration(PayloadDeclaration)
        case validation(PayloadValidation)
    }

    let definition: Definition
    /// `payload:orders` or `validation:orders`.
    let id: String
    let name: String
    let filters: [String]
    let onInvalid: PayloadDeclaration.InvalidAction
    /// A message's checks run in this order.
    let position: Int
    /// It passes to the next rule set's object while the definition stays the same.
    let statistics: CheckStatistics
    private let contentHash: String

    /// The declarations, and then the validations as they are written.
    static func all(
        _ declarations: [PayloadDeclaration], _ validations: [PayloadValidation], replacing previous: [InstalledCheck]
    ) -> [InstalledCheck] {
        let byID = Dictionary(previous.map { ($0.id, $0) }) { first, _ in first }
        let definitions = declarations.map(Definition.declaration) + validations.map(Definition.validation)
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
        }
        self.definition = definition
        self.position = position
        if let running = previous[id], running.contentHash == contentHash {
            statistics = running.statistics
        } else {
            statistics = CheckStatistics()
        }
    }

    /// Nil for a validation.
    var declaration: PayloadDeclaration? {
        if case .declaration(let declaration) = definition { declaration } else { nil }
    }

    var kind: StaticString { declaration == nil ? "validation" : "declaration" }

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
        }
    }
}

/// The checks of one topic on one shard, which its route caches. Confined to its shard.
final class TopicChecks {
    struct Member {
        let check: InstalledCheck
        let counters: CheckCounters
    }

    /// The declaration first, if the topic has one.
    let members: [Member]
    let declaration: PayloadDeclaration?

    init(_ checks: [InstalledCheck], shard: Int) {
        members = checks.sorted { $0.position < $1.position }.map {
            Member(check: $0, counters: $0.statistics.counters(of: shard))
        }
        declaration = members.first?.check.declaration
    }

    /// The declaration, if it has that format.
    var sparkplug: Member? { declaration?.format == .sparkplug ? members[0] : nil }
}

/// A message's failure of one check.
struct CheckFailure {
    let check: InstalledCheck
    let fault: PayloadFault
    /// What is done with the message.
    let action: PayloadDeclaration.InvalidAction

    var rejection: MessageRejection { .invalidPayload(check: check.title, fault: fault.description) }
}

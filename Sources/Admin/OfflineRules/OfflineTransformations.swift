import Buffers
package import RuleEngine
import Topics

/// Transforms a message as the broker would, without a mountpoint. Confined to one thread.
package final class OfflineTransformations {
    package typealias Columns = [(name: String, value: StoredValue)]

    package struct Outcome {
        /// Of the resulting `message.publish`; the given ones if the message is refused.
        package var columns: Columns
        /// One for each transformation that has failed.
        package var errors: [EvaluationError] = []
        package var isRefused = false

        package subscript(name: String) -> StoredValue { columns.first { $0.name == name }?.value ?? .undefined }
    }

    /// What a test expects as its `error` for a failure.
    package static let errorName = "transformation_failed"

    private let transformations: [MessageTransformation]
    private let clock: EvaluationContext
    /// Not a rule's, whose random numbers must not depend on the transformations.
    private lazy var context = EvaluationContext(
        node: clock.node, random: RandomSource(seed: 4), environment: clock.environment)

    /// - Parameter context: for its clock, its node and its environment.
    package init(_ transformations: [MessageTransformation], beside context: EvaluationContext) {
        self.transformations = transformations
        clock = context
    }

    package static func matches(_ transformation: MessageTransformation, topic: [UInt8]) -> Bool {
        topic.withUnsafeBytes { topic in
            transformation.topics.contains { filter in
                Array(filter.utf8).withUnsafeBytes { TopicSyntax.matches(filter: $0, topic: topic) }
            }
        }
    }

    /// Applies those that match the message's topic; none for another event.
    package func apply(to columns: Columns, _ kind: EventName) -> Outcome {
        guard kind == .messagePublish, case .string(let topic) = Outcome(columns: columns)["topic"] else {
            return Outcome(columns: columns)
        }
        return apply(transformations.filter { Self.matches($0, topic: topic) }, to: columns)
    }

    /// - Parameter endsEarly: whether further transformations would follow. A payload that is left decoded becomes JSON.
    package func apply(_ chain: [MessageTransformation], to columns: Columns, endsEarly: Bool = false) -> Outcome {
        var outcome = Outcome(columns: columns)
        guard !chain.isEmpty else { return outcome }
        let event = DictionaryEvent(columns)
        let run = TransformationRun(in: context)
        // The run resets its own arena.
        let input = EvaluationContext(node: "")
        defer { withExtendedLifetime(input) {} }
        context.nowNanoseconds = clock.nowNanoseconds
        do throws(EvaluationError) {
            input.arena.admit(inputBytes: outcome["payload"].byteCount)
            run.begin(try Self.fields(of: event, in: input), of: event)
            for (index, transformation) in chain.enumerated() {
                let isLast = index == chain.count - 1 && !endsEarly
                guard let fault = run.apply(transformation, isLast: isLast) else {
                    continue
                }
                outcome.errors.append(
                    .rejected(
                        name: Self.errorName, reason: "the transformation \(transformation.name) has failed: \(fault)"))
                outcome.isRefused = transformation.onFailure != .pass || isLast && !run.completePayload()
                if outcome.isRefused { return outcome }
            }
            let changed = try self.columns(of: run.fields, run, event)
            outcome.columns = columns.map { ($0.name, changed[$0.name] ?? $0.value) }
        } catch {
            outcome.errors.append(error)
            outcome.isRefused = true
        }
        return outcome
    }

    private static func fields(of event: DictionaryEvent, in context: EvaluationContext) throws(EvaluationError)
        -> TransformationRun.Fields
    {
        TransformationRun.Fields(
            topic: try event.value(of: .topic, in: context).bytes,
            payload: try event.value(of: .payload, in: context).bytes,
            qos: UInt8(clamping: try event.value(of: .qos, in: context).integer),
            isRetained: try event.value(of: .flags, in: context).member(Value.string("retain").bytes).isTrue)
    }

    private func columns(of fields: TransformationRun.Fields, _ run: TransformationRun, _ event: DictionaryEvent)
        throws(EvaluationError) -> [String: StoredValue]
    {
        var flags = StoredValue(try event.value(of: .flags, in: context)).membersByName
        flags["retain"] = .boolean(fields.isRetained)
        var properties = StoredValue(try event.value(of: .pubProps, in: context)).membersByName
        if fields.userProperties.count > 0 {
            let all = try run.userProperties(fields)
            properties["User-Property"] = StoredValue(all)
            properties["User-Property-Pairs"] = .array(
                all.members.map {
                    StoredValue(members: ["key": .string(Array($0.key)), "value": StoredValue($0.value)])
                })
        }
        return [
            "topic": .string(Array(fields.topic)), "qos": .integer(Int(fields.qos)),
            "payload": .string(Array(try fields.payload.text(in: context.arena, style: .exact).bytes)),
            "flags": StoredValue(members: flags), "pub_props": StoredValue(members: properties),
        ]
    }
}

extension StoredValue {
    /// Empty unless it is an object.
    package var membersByName: [String: StoredValue] {
        guard case .object(let members) = self else { return [:] }
        return Dictionary(members.map { (String(decoding: $0.key, as: UTF8.self), $0.value) }) { $1 }
    }
}

import Buffers
package import ConfigSchema
package import JSONTree
import OfflineRules
package import RuleEngine
package import RuleFiles

/// Runs a transformation on the inputs of an inline test, or on the message of a dry run.
package struct TransformationTrial {
    private let transformation: MessageTransformation
    /// The enabled ones that run before and after it.
    private let earlier: [MessageTransformation]
    private let later: [MessageTransformation]
    private let catalog: PayloadCatalog

    /// Nil if the definition has none of that name.
    package init?(of name: String, in definition: RuleSetDefinition) {
        let all = definition.transformationDefinitions
        guard let index = all.firstIndex(where: { $0.transformation.name == name }) else { return nil }
        transformation = all[index].transformation
        earlier = all[..<index].filter(\.isEnabled).map(\.transformation)
        later = all[(index + 1)...].filter(\.isEnabled).map(\.transformation)
        catalog = transformation.catalog
    }

    var typed: TypedTopics { TypedTopics(transformation, in: catalog) }

    /// An input first passes the earlier transformations of its topic. The later ones do not change the test's result.
    func run(_ test: RuleTestCase, at node: YAMLNode, in context: EvaluationContext) -> RuleTrialResult {
        var seen = RuleTrialResult(start: test.now, payloads: SeenPayloads(catalog: catalog))
        let offline = OfflineTransformations([], beside: context)
        for input in test.inputs {
            guard input.event == .messagePublish,
                case .string(let topic)? = input.columns.first(where: { $0.name == "topic" })?.value,
                OfflineTransformations.matches(transformation, topic: topic)
            else {
                let topics = transformation.topics.joined(separator: ", ")
                seen.refusals.append(node.problem(.badTest, "each input must be a message on \(topics)"))
                continue
            }
            context.nowNanoseconds = test.now + input.at
            let outcome = offline.apply(
                earlier.filter { OfflineTransformations.matches($0, topic: topic) } + [transformation],
                to: input.columns,
                endsEarly: later.contains { OfflineTransformations.matches($0, topic: topic) })
            seen.errors += outcome.errors
            seen.passes.append(!outcome.isRefused)
            guard !outcome.isRefused else { continue }
            let message = Self.message(outcome, at: context.nowNanoseconds)
            seen.messages.append(message)
            if case .binary(let codec) = transformation.encoder {
                seen.payloads.inputs[message.payload] = WrittenPayload(codec)
            }
        }
        return seen
    }

    /// Runs it alone, whatever the message's topic. [EMQX message_transformations/dryrun]
    /// - Parameter input: as in an inline test.
    /// - Returns: the resulting message.
    package func dryRun(_ input: YAMLNode, in context: EvaluationContext) throws(Failure) -> JSONValue {
        var reading = ReadContext(path: ["message"])
        guard
            let read = RuleTestInput.read(
                input, over: nil, now: context.nowNanoseconds, of: nil, typed: typed, &reading)
        else { throw Failure(description: reading.problems.map(\.message).joined(separator: "\n")) }
        let outcome = OfflineTransformations([], beside: context).apply([transformation], to: read.columns)
        if let error = outcome.errors.first { throw Failure(description: error.explanation) }
        let message = Self.message(outcome, at: 0)
        func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
        let payload = String(validating: message.payload, as: UTF8.self)
        return [
            "topic": .string(text(message.topic)), "qos": .integer(message.qos), "retain": .boolean(message.retain),
            "payload": .string(payload ?? Base64.encode(message.payload)),
            "payload_encoding": .string(payload == nil ? "base64" : "plain"),
            "user_property": .object(
                Dictionary(message.userProperties.map { (text($0.name), .string(text($0.value))) }) { $1 }),
        ]
    }

    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    private static func message(_ outcome: OfflineTransformations.Outcome, at time: Int64) -> RuleTrialResult.Message {
        func bytes(_ value: StoredValue) -> [UInt8] { if case .string(let bytes) = value { bytes } else { [] } }
        let properties = outcome["pub_props"].membersByName["User-Property"]?.membersByName ?? [:]
        let qos = if case .integer(let qos) = outcome["qos"] { qos } else { 0 }
        return RuleTrialResult.Message(
            topic: bytes(outcome["topic"]), payload: bytes(outcome["payload"]), qos: qos,
            retain: outcome["flags"].membersByName["retain"] == .boolean(true),
            userProperties: properties.map { (Array($0.key.utf8), bytes($0.value)) }, time: time)
    }
}

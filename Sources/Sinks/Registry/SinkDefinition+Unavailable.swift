import Buffers
package import ConfigSchema
package import Dispatcher
import RowQueue
import RuleEngine

extension SinkDefinition {
    /// For an action that this node cannot run. Its sink never opens, and its queue holds the rows unrendered, for
    /// another node or for a later version of the action. [ADR-0065]
    /// - Parameter action: the action's keys, some of which may lack their values.
    package init(
        unavailable name: String, of type: any SinkType, _ action: YAMLNode, because cause: String,
        _ environment: SinkEnvironment
    ) {
        let reason = "the node \(environment.nodeName) cannot run the action: \(cause)"
        let values = Self.queueValues(of: action)
        let buffer = values[DeliveryFields.replicableBuffer]
        let canReplicate =
            type.actionFields.field(named: DeliveryFields.replicableBuffer.name)?.nested?
            .field(named: DeliveryFields.Buffer.replicate.name) != nil
        var worker = WorkerSettings()
        worker.setDefaultBuffer(worker.maxBytes, environment)
        worker.readResourceOptions(values)
        worker.readBufferAndBatch(values, environment)
        // Also with `mode: memory`, since the remedy may be a restart.
        worker.isStored = environment.hasStore
        if canReplicate, buffer[DeliveryFields.Buffer.mode] != "memory" {
            worker.replication = buffer[DeliveryFields.Buffer.replicate]
        }
        // The node that sends the rows applies `max_age`.
        worker.maxAge = nil
        worker.order =
            switch values[DeliveryFields.order] {
            case .none: .none
            case .client: .client
            case .topic: .topic
            case .key, .total: .total
            }
        self.init(name: name, type: type.name, worker: worker, renderer: RowCopier()) { _ throws(SinkFailure) in
            throw SinkFailure(reason)
        }
        unavailability = reason
        storesReplyRequests = action[ReplyFields.reply.name]?.isNull == false
        // A worker keeps its thread and its delivery log when the action becomes available.
        thread = type.sharedThread
        if canReplicate { responseClasses = type.responseClasses ?? AttemptRecorder.responseClasses }
    }

    /// The keys that concern the queue. A key that lacks its value has its default.
    private static func queueValues(of action: YAMLNode) -> ConfigValues {
        func resolved(_ node: YAMLNode) -> YAMLNode {
            guard let entries = node.entries else { return node }
            var node = node
            node.content = .mapping(
                entries.filter { !$0.value.isUnresolved }.map { YAMLEntry(key: $0.key, value: resolved($0.value)) })
            return node
        }
        let fields = FieldSet("", [DeliveryFields.replicableBuffer, DeliveryFields.resource, DeliveryFields.order])
        var node = resolved(action)
        node.content = .mapping((node.entries ?? []).filter { fields.field(named: $0.name) != nil })
        var reportedByLoader = ReadContext()
        return fields.read(node, &reportedByLoader) ?? .defaults
    }
}

/// Renders nothing, so that a frame holds only the copy of its row.
private final class RowCopier: RowRenderer {
    let rowStorage = RowStorage.copy
    /// Frames that were rendered earlier keep their targets.
    let constantTarget: [UInt8]? = nil

    func render(row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext) -> RenderedParts {
        RenderedParts()
    }
}

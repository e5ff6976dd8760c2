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
        let buffer = Self.values(of: DeliveryFields.Buffer.replicable, in: action[DeliveryFields.replicableBuffer.name])
        let resource = Self.values(of: DeliveryFields.Resource.all, in: action[DeliveryFields.resource.name])
        let canReplicate =
            type.actionFields.field(named: DeliveryFields.replicableBuffer.name)?.nested?
            .field(named: DeliveryFields.Buffer.replicate.name) != nil
        var worker = WorkerSettings()
        // The rows go to the disk also with `mode: memory`, since the remedy may be a restart.
        worker.setBuffer(environment)
        if let size = buffer[DeliveryFields.Buffer.maximumBytes] ?? resource[DeliveryFields.Resource.maximumBufferBytes]
        {
            worker.maxBytes = size.bytes
        }
        worker.onFull = buffer[DeliveryFields.Buffer.onFull]
        if canReplicate, buffer[DeliveryFields.Buffer.mode] != "memory" {
            worker.replication = buffer[DeliveryFields.Buffer.replicate]
        }
        worker.order =
            switch Self.values(of: FieldSet("", [DeliveryFields.order]), in: action)[DeliveryFields.order] {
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

    /// Reads fields that are neither required nor groups. A key that lacks its value has its default.
    private static func values(of fields: FieldSet, in mapping: YAMLNode?) -> ConfigValues {
        guard var mapping, let entries = mapping.entries else { return .defaults }
        mapping.content = .mapping(entries.filter { !$0.value.isUnresolved && fields.field(named: $0.name) != nil })
        var reportedByLoader = ReadContext()
        return fields.read(mapping, &reportedByLoader) ?? .defaults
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

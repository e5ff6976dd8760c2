package import Buffers
import RowQueue
package import RuleEngine
package import Windows

/// Gathers one shard's inputs of a rule into blocks, so that a tick costs one entry of the log. Confined to its shard.
package final class InputWriter {
    /// A block's first byte. ``StateInput`` records follow.
    static let format: UInt8 = 1
    /// Milliseconds after which the definition is sent again, since the queue may have been dropped and created anew.
    static let definitionInterval: Int64 = 30_000
    private static let blockBytes = 128 * 1024

    package let channel: StateChannel
    private let queue: [UInt8]
    private let block = OutputBuffer()
    private var isBlockExactlyOnce = false
    private var blockEpoch: UInt64 = 0
    private let commands = OutputBuffer()
    private var definitionDue = Int64.min

    package init(_ channel: StateChannel) {
        self.channel = channel
        queue = channel.name.queue(.inputs)
    }

    package var isEmpty: Bool { block.isEmpty && commands.isEmpty }

    /// Adds the inputs of one event; none if it throws.
    /// - Parameters:
    ///   - isExactlyOnce: the message is sent again if the node is fenced before the log has them.
    ///   - requiredEpoch: unless 0, the log takes them only from the holder of this session.
    package func append(
        _ values: RowList, of event: any EventColumns, from source: InputSource, isExactlyOnce: Bool,
        requiredEpoch: UInt64,
        in context: EvaluationContext, templates: TemplateContext
    ) throws(EvaluationError) {
        if isExactlyOnce != isBlockExactlyOnce || requiredEpoch != blockEpoch || block.count >= Self.blockBytes {
            endBlock()
        }
        isBlockExactlyOnce = isExactlyOnce
        blockEpoch = requiredEpoch
        if block.isEmpty { block.append(Self.format) }
        try channel.rule.appendInputs(values, of: event, from: source, in: context, templates: templates, to: block)
    }

    /// Moves the inputs into a batch for the session log.
    /// - Parameter now: monotonic milliseconds.
    package func flush(into batch: OutputBuffer, now: Int64) {
        endBlock()
        guard !commands.isEmpty else { return }
        if now >= definitionDue {
            definitionDue = now + Self.definitionInterval
            let definition = RowLogBatch()
            definition.setMetadata(channel.definition, of: queue)
            batch.append(definition.commands.bytes)
        }
        batch.append(commands.bytes)
        commands.removeAll()
    }

    /// The same, for a shard that has no batches.
    package func submit(now: Int64) {
        let batch = RowLogBatch()
        flush(into: batch.commands, now: now)
        channel.log.submit(batch)
    }

    private func endBlock() {
        defer { block.removeAll() }
        guard block.count > 1 else { return }
        let note = isBlockExactlyOnce ? StateName.exactlyOnceNote : 0
        if blockEpoch != 0 { HolderCondition.append(epoch: blockEpoch, to: commands) }
        queue.withUnsafeBytes { RowCommand.append(queue: $0, note: note, body: block.bytes).append(to: commands) }
    }
}

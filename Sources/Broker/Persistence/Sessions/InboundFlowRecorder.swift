import MQTTCodec
import Replication
import Sessions

/// Records the QoS 2 flows of persistent sessions in the batch that has their messages' effects. Confined to its shard.
final class InboundFlowRecorder: InboundFlowRecording {
    private let logs: ShardLogs
    private let writer: CommandWriter
    private let committer: TickCommitter
    private let rules: RuleStage
    /// The message of the QoS 2 flow that is being published, which borrows from its packet.
    private var flow: (message: MessageView, earlier: RowJournal.Entry?, number: UInt64?)?

    init(_ logs: ShardLogs, committer: TickCommitter, rules: RuleStage) {
        (self.logs, self.committer, self.rules) = (logs, committer, rules)
        writer = logs.writer
    }

    func beginInboundFlow(_ identifier: UInt16, for message: inout MessageView, of session: Session) {
        assert(flow == nil && writer.flowEpoch == 0, "A shard publishes one QoS 2 message at a time.")
        let held = HeldSession.of(session)
        writer.flowEpoch = held?.epoch ?? 0
        let earlier = held?.takeJournaledFlow(identifier, for: message)
        if let earlier {
            message.id = earlier.id
            rules.repeats.note(earlier.id, storedIn: earlier.sinks)
        }
        flow = (message, earlier, nil)
        guard rules.hasRules else { return }
        var repeated = RepeatedMessages.ExactlyOnce(requiredEpoch: logs.requiredEpoch)
        if let held {
            let number = held.nextFlowNumber(identifier)
            flow?.number = number
            repeated.key = held.key(of: message, flow: number, of: session, cluster: writer.client.cluster)
        }
        rules.repeats.note(message.id, as: repeated)
    }

    func finishPublish(_ packet: PublishView, _ storage: StorageEffect, of session: Session, writer: PacketWriter)
        -> Bool
    {
        self.writer.flowEpoch = 0
        let flow = flow.take()
        guard packet.qos != .atMostOnce else { return true }
        guard !storage.contains(.refused) else { return false }
        if packet.qos == .exactlyOnce, session.isPersistent {
            if let number = flow?.number { HeldSession.of(session)?.lastFlowNumber = number }
            if storage.contains(.queued) {
                recordFlowLater(packet.packetIdentifier, number: flow?.number, of: session)
            } else if let held = HeldSession.of(session) {
                recordFlow(packet.packetIdentifier, number: flow?.number, epoch: held.epoch)
            }
            if let flow, rules.pending.storesRows {
                logs.local?.journal.add(
                    flow.message, earlier: flow.earlier, identifier: packet.packetIdentifier, of: session)
            }
        }
        if !storage.contains(.queued) { writer.hold(forSessionLog: storage.contains(.logged)) }
        return true
    }

    private func recordFlow(_ identifier: UInt16, number: UInt64?, epoch: UInt64) {
        if let number {
            writer.append(.beginNumberedFlow(epoch: epoch, number: number))
        } else {
            writer.append(.beginFlow(epoch: epoch, identifier: identifier))
        }
        writer.followsWAL = true
    }

    /// A recorded flow makes a resent message a duplicate, so the record follows the message's queued broadcasts.
    private func recordFlowLater(_ identifier: UInt16, number: UInt64?, of session: Session) {
        guard let epoch = HeldSession.of(session)?.epoch else { return }
        let pending = Guarded<Int?>(logs.context.index)
        session.pendingFlow = pending
        committer.afterQueuedBroadcasts(
            { [unowned self] in
                // The flow may have timed out. A session that has moved to another shard cannot be asked.
                if session.attachedShard != logs.context.index || session.awaitingRelease.contains(identifier) {
                    recordFlow(identifier, number: number, epoch: epoch)
                }
                committer.whenCommitted { _ in pending.withLock { $0 = nil } }
            }, ifLost: nil)
    }

    func endInboundFlow(_ identifier: UInt16, of session: Session) {
        (writer.flowEpoch, flow) = (0, nil)
        writer.append(for: session) { .endFlow(epoch: $0, identifier: identifier) }
    }
}

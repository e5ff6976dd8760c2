import Buffers
import Storage

/// Messages of a session that comes from another node.
extension DurableStage {
    /// Appends a message as another node's store had it.
    func take(_ message: Bytes, _ note: StoredNote, _ sent: SessionCopy.SentAs, into durable: DurableSession) {
        closeOpen()
        let end = durable.queue.nextPosition
        switch sent {
        case .not: break
        case .by(let identifier), .perhapsBy(let identifier):
            durable.queue.skip(to: durable.nextPosition(of: identifier))
        }
        do throws(StorageError) {
            try batch.beginMessage { $0.append(message) }
            let position = batch.addTarget(durable.queue, note: note.rawValue)
            batch.endMessage()
            switch sent {
            case .not: break
            case .by:
                durable.resend.append(position)
                durable.next = position + 1
                durable.pageEnd = durable.next
                durable.sentBelow = durable.next
            case .perhapsBy:
                if durable.next == end {
                    durable.next = position
                    durable.pageEnd = position
                }
                durable.sentBelow = position + 1
            }
            durable.waitingBytes += message.count
        } catch { refuse(error) }
        boundBatch()
    }
}

extension DurableSession {
    /// The first free position whose messages have that packet identifier.
    fileprivate func nextPosition(of identifier: UInt16) -> UInt64 {
        let next = queue.nextPosition
        let current = UInt64(Self.packetIdentifier(next))
        return next + (UInt64(identifier) + 65_535 - current) % 65_535
    }
}

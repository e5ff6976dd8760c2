import Buffers
import Mesh
import Replication
import Sessions
import Storage

/// Writes a shard's changes of retained messages to the node's own WAL, and has the cores store them. Confined to its shard.
final class RetainedRecorder: RetainedRecording {
    private let logs: ShardLogs
    private let writer: CommandWriter

    init(_ logs: ShardLogs) {
        self.logs = logs
        writer = logs.writer
    }

    func save(retained message: Message, stamp: RetainedStamp) -> StorageEffect {
        logs.local?.changeRetained(message.view.topic) { tables throws(StorageError) in
            try tables.save(message, stamp: stamp)
        } ?? []
    }

    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect {
        logs.local?.changeRetained(topic) { tables throws(StorageError) in
            try tables.delete(topic, stamp: stamp, existed: existed)
        } ?? []
    }

    func deleteTombstone(_ topic: Bytes) -> StorageEffect {
        logs.local?.changeRetained(topic) { $0.deleteTombstone(topic) } ?? []
    }

    func replicate(retained message: MessageView?, topic: Bytes, _ stamp: RetainedStamp) -> StorageEffect {
        guard logs.hasPeers else { return [] }
        guard !logs.state.isOverfull else { return writer.refuse(isTemporary: true) }
        let encode = { [wall = logs.context.wall] (buffer: OutputBuffer) in
            RetainedBatch.begin(buffer, wall: wall)
            if let message {
                RetainedBatch.append(message, stamp, to: buffer)
            } else {
                RetainedBatch.append(deleted: topic, stamp, to: buffer)
            }
        }
        writer.append(encoding: encode) { .retain($0) }
        return [.written, .logged]
    }
}

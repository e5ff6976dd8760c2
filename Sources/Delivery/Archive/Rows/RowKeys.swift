import Buffers

/// What a file's index and counts take from a row. The texts are borrowed from its line, and escaped as there.
struct RowKeys {
    let timestamp: Int64
    /// May be left empty for a row at the time in its id.
    let id: Bytes
    let event: Bytes
    let clientID: Bytes
    let topic: Bytes
    let reason: Bytes
    let payloadSize: Int
}

extension RowKeys {
    init(_ row: ArchiveRow) {
        self.init(
            timestamp: row.timestamp, id: row.id, event: row.event, clientID: row.clientID, topic: row.topic,
            reason: row.reason, payloadSize: row.payloadSize)
    }
}

import Storage

/// A queue of the store that holds rows of one action.
struct RowStream: Sendable {
    /// The store's.
    let id: UInt64
    let name: StreamName
    /// Set for a local stream of a version up to 0.2.
    var released: ReleasedStream?

    /// Calls `body` with an entry's row.
    /// - Parameter origin: of the action's URL when it adopted its released rows.
    /// - Returns: false if the entry is not a row.
    func withRow(_ message: StoredMessage, origin: UInt64, _ body: (StoredRow) -> Void) -> Bool {
        func finish(_ found: StoredRow?) -> Bool {
            guard var row = found else { return false }
            if row.definition == 0 {
                // A released name in the shared log has the definition's hash.
                row.definition =
                    row.frame.header.flags.contains(.hasOrigin) ? (released == nil ? name.scope : 0) : origin
            }
            if released != nil { row.hasForeignKey = true }
            body(row)
            return true
        }
        guard let released else { return finish(StoredRow(message.body)) }
        return released.trailer(of: message.note).withUnsafeBytes { trailer in
            finish(RowFrame(checking: message.body).flatMap { StoredRow($0, trailer: trailer) })
        }
    }
}

extension [RowStream] {
    /// Reads nothing from disk.
    func size(in log: any RowLog) -> (rows: Int, bytes: Int) { log.store.size(ofQueues: lazy.map(\.id)) }
}

/// The metadata of a local stream of the versions up to 0.2, whose entries are bare frames. The parts end with NUL:
///
///     1 · attempt mark · action's id · target · for each note: rule id, place
final class ReleasedStream: Sendable {
    static let queueName = [UInt8(ascii: "r")]

    let action: String
    /// By note; the last one is for an unknown note.
    private let trailers: [[UInt8]]

    init?(metadata: [UInt8]) {
        let parts = metadata.split(separator: 0, omittingEmptySubsequences: false)
        func text(_ index: Int) -> String { String(decoding: parts[index], as: UTF8.self) }
        guard parts.count >= 4, text(0) == "1" else { return nil }
        action = text(2)
        // A webhook's target ends with a NUL of its own. An empty part follows then, which no rule's id is.
        let hasTerminator = parts.count > 4 && parts[4].isEmpty
        let uses = stride(from: hasTerminator ? 5 : 4, to: parts.count - 1, by: 2).map {
            UseKey(ruleID: text($0), place: Int(text($0 + 1)) ?? 0)
        }
        trailers = (uses + [UseKey.unknown]).map {
            StoredRow.trailer($0, target: parts[3] + (hasTerminator ? [0] : []), attemptMark: Int(text(1)) ?? 0)
        }
    }

    func trailer(of note: UInt32) -> [UInt8] { trailers[min(Int(note), trailers.count - 1)] }
}

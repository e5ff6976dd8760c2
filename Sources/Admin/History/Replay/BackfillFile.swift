import Buffers
import Control
import Glibc
import RowQueue
import Storage

/// The state of a backfill, and the results that it is sending. Frames are appended:
///
///     length (4) · hash (8) · list of counted checkpoints · list of (counted result · counted row)
///
/// The job's saved progress has the file's length, so a frame counts only once that is saved. Only the last frame's
/// results can be unsent. A file that is mostly outdated is written anew, as the next generation. [ADR-0053]
struct BackfillFile {
    struct Mark: ControlMessage {
        var generation = 0
        var length = 0
    }

    /// The file may have this many bytes more than twice the state.
    private static let slack = 4 << 20

    private(set) var mark: Mark
    private let store: ReplayStore
    private let id: String

    init(_ mark: Mark, of id: String, in store: ReplayStore) {
        self.mark = mark
        self.id = id
        self.store = store
    }

    private var path: String { store.statePath(of: id, generation: mark.generation) }

    /// - Returns: the results of the last frame.
    func restore(_ state: BackfillState) throws -> [BackfillState.Result] {
        guard mark.length != 0 else { return [] }
        let damaged = ControlError(.rejected, "\(path) is missing or damaged\nNext: start a new replay")
        guard let bytes = try store.files.readFile(path), (1...max(1, bytes.count)).contains(mark.length) else {
            throw damaged
        }
        return try bytes.prefix(mark.length).withUnsafeBytes { bytes in
            var (file, results) = (StoredReader(bytes), [BackfillState.Result]())
            repeat {
                let (length, hash): (UInt32, UInt64) = (file.integer(), file.integer())
                var frame = StoredReader(file.take(Int(length)))
                guard !file.hasFailed, stableHash(frame.rest) == hash,
                    frame.list({ $0.counted() }).allSatisfy(state.restore)
                else { throw damaged }
                results = frame.list { (Array($0.counted()), Array($0.counted())) }
            } while !file.isAtEnd
            return results
        }
    }

    /// Syncs the file.
    mutating func append(_ output: BackfillState.Output, of state: BackfillState) throws {
        let isOutdated = mark.length > 2 * state.bytes + Self.slack
        if isOutdated { mark = Mark(generation: mark.generation + 1) }
        let isNew = mark.length == 0
        let descriptor = store.files.open(path, flags: O_WRONLY | O_CREAT | O_NOFOLLOW | (isNew ? O_TRUNC : 0))
        try store.files.check(Int(descriptor), "open", path)
        defer { store.files.close(descriptor) }
        if isOutdated { try state.rewrite { try write([$0], [], to: descriptor) } }
        try write(isOutdated ? [] : output.checkpoints, output.results, to: descriptor)
        try store.files.check(store.files.sync(descriptor), "fdatasync", path)
        if isNew { try store.files.syncParent(of: path) }
    }

    private mutating func write(_ checkpoints: [[UInt8]], _ results: [BackfillState.Result], to descriptor: Int32)
        throws
    {
        let body = OutputBuffer.encode { output in
            output.append(list: checkpoints) { output.append(counted: $0) }
            output.append(list: results) { result in
                output.append(counted: result.record)
                output.append(counted: result.line)
            }
        }
        let head = OutputBuffer.encode { output in
            output.append(littleEndian: UInt32(body.count))
            output.append(littleEndian: body.withUnsafeBytes { stableHash($0) })
        }
        for part in [head, body] {
            try part.withUnsafeBytes { try store.files.write($0, to: descriptor, at: mark.length, path: path) }
            mark.length += part.count
        }
    }
}

package import Buffers
package import Storage

/// Writes one appender's rows to the local or the shared log. Confined to the appender's thread.
package final class QueueWriter {
    /// What the frames were rendered for.
    package struct Format: Sendable {
        /// See ``StoredRow/definition``, like the next.
        let content: UInt64
        let origin: UInt64
        let target: [UInt8]
        let attemptMark: Int
        let slotRule: SlotRule?

        package init(content: UInt64, origin: UInt64, target: [UInt8], attemptMark: Int, slotRule: SlotRule?) {
            self.slotRule = slotRule
            self.content = content
            self.origin = origin
            self.target = target
            self.attemptMark = attemptMark
        }
    }

    private let queue: ActionQueue
    private let format: Format
    private let policy: ReplicationPolicy
    private let useKey: (Int) -> UseKey
    private var uses: [(note: UInt32, trailer: [UInt8])?] = []
    private var local: (queue: StoredQueue, index: Int)?
    private var isWritingLocally = false
    private var sharedStream: (version: Int, name: [UInt8]) = (-1, [])
    private let body = OutputBuffer()

    package init(_ queue: ActionQueue, format: Format, policy: ReplicationPolicy, useKey: @escaping (Int) -> UseKey) {
        self.queue = queue
        self.format = format
        self.policy = policy
        self.useKey = useKey
    }

    deinit {
        didCommit()
        if let local { queue.logs.streams.close(local.queue.id) }
    }

    /// - Parameters:
    ///   - isAwaited: an acknowledgement depends on some of the rows.
    ///   - isOrderedByLog: they are a connection's events, which would be out of date when the node's own buffer is sent.
    package func usesSharedLog(isAwaited: Bool, isOrderedByLog: Bool = false) -> Bool {
        guard policy != .never, queue.belongsInSharedLog else { return false }
        if isOrderedByLog, !queue.lacksSender { return true }
        let conditions = queue.logs.shared.conditions
        if isAwaited, policy == .always, conditions.contains(.replicated) { return true }
        return !queue.flags.contains(.hasLocalRows) && !queue.isFallingBack && !conditions.contains(.overfull)
    }

    /// Adds the command that appends the row to the shared log.
    package func encode(_ frame: RowFrame, to commands: OutputBuffer) {
        if case let version = queue.version, version != sharedStream.version {
            sharedStream = (version, queue.binding.sharedStream.bytes)
        }
        let use = use(frame.use)
        body.removeAll()
        append(frame, use.trailer, to: body)
        sharedStream.name.withUnsafeBytes { name in
            RowCommand.append(queue: name, note: note(of: frame, use.note), body: body.bytes).append(to: commands)
        }
    }

    /// Adds the row to a batch for the local log, and notes its place in its frame. ``didCommit()`` follows.
    /// - Parameter begin: begins a message in the batch, whose bytes the closure appends.
    package func store(
        _ frame: RowFrame, into batch: StoreBatch, begin: (_ body: (OutputBuffer) -> Void) throws(StorageError) -> Void
    ) throws(StorageError) {
        if !exchange(&isWritingLocally, with: true) { queue.beginLocalWrite() }
        if local == nil, case let name = queue.binding.localStream,
            let made = try queue.logs.streams.make(name, in: batch)
        {
            local = (made, queue.index(of: RowStream(id: made.id, name: name), isShared: false))
        }
        guard let local else { return }
        let use = use(frame.use)
        try begin { append(frame, use.trailer, to: $0) }
        let place = RowPlace(
            stream: local.index, isShared: false,
            position: batch.addTarget(local.queue, note: note(of: frame, use.note)))
        batch.endMessage()
        frame.update { $0.tag = place.rawValue }
    }

    package func didCommit() { if exchange(&isWritingLocally, with: false) { queue.endLocalWrite() } }

    private func append(_ frame: RowFrame, _ trailer: [UInt8], to output: OutputBuffer) {
        let flags = frame.header.flags
        let definition =
            flags.contains(.isUnrendered)
            ? StoredRow.noDefinition : flags.contains(.hasOrigin) ? format.content : format.origin
        trailer.withUnsafeBytes {
            StoredRow.append(frame, definition: definition, flags: flags, trailer: $0, to: output)
        }
    }

    private func note(of frame: RowFrame, _ use: UInt32) -> UInt32 { format.slotRule?.note(of: frame, use: use) ?? use }

    private func use(_ index: Int) -> (note: UInt32, trailer: [UInt8]) {
        if index < uses.count, let known = uses[index] { return known }
        let key = useKey(index)
        let made = (key.note, StoredRow.trailer(key, target: format.target, attemptMark: format.attemptMark))
        while uses.count <= index { uses.append(nil) }
        uses[index] = made
        return made
    }
}

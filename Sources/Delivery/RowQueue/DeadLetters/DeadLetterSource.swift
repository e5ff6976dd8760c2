import Storage

/// The dead letters of one log: those of actions, those of each rule, and the rows of removed actions, which stay where
/// they are. Confined to one thread, which may block.
struct DeadLetterSource {
    typealias Visitor = ([DeadLetter]) throws(SinkFailure) -> Bool

    private static let page = (count: 256, bytes: 4 << 20)

    let log: any RowLog
    let contents: LogContents
    let reader: EntryReader

    init(_ log: any RowLog, _ contents: LogContents) {
        self.log = log
        self.contents = contents
        reader = EntryReader(log)
    }

    /// Of the removed actions' rows, and of the other dead letters.
    var sizes: [(count: Int, bytes: Int)] {
        let stored = log.withQueue(named: ReservedQueue.deadLetters) { $0.size(of: $1) } ?? (0, 0)
        return contents.parked(in: log).map { ($0.rows, $0.bytes) } + [(stored.0, stored.1)]
            + ruleQueues.map { ($0.count, $0.bytes) }
    }

    /// Those that are not empty, in the order of the rules' ids.
    var ruleQueues: [(sink: String, id: UInt64, count: Int, bytes: Int)] {
        log.queueIDs(withPrefix: ReservedQueue.ruleLettersPrefix).compactMap { name, _ in
            let sink = DeadLetter.sink(ofRule: String(decoding: name.dropFirst(), as: UTF8.self))
            return log.withQueue(named: name) { store, queue in
                let size = store.size(of: queue)
                return (sink: sink, id: queue.id, count: size.messages, bytes: size.bytes)
            }
        }
        .filter { $0.count > 0 }.sorted { $0.sink < $1.sink }
    }

    /// The entry of a dead letter's queue; nil if it is not known any more.
    func entry(key: UInt64?, sink: String) -> QueueCatalog.Entry? {
        let entries = contents.catalog.entries
        if let key { return entries.first { $0.key == key } }
        return entries.first { $0.releasedID == sink } ?? entries.first { $0.action.id == sink && !$0.action.isInline }
            ?? entries.first { $0.action.id == sink && $0.releasedID == nil && log.isShared }
    }

    /// Visits the stored dead letters that exist at the time of the call, from a position on, a page at a time.
    /// - Returns: false if `body` has stopped it.
    func forEachStored(from start: UInt64 = 0, _ body: Visitor) throws(SinkFailure) -> Bool {
        guard let id = log.queueID(named: ReservedQueue.deadLetters) else { return true }
        return try forEach(inQueue: id, from: start, body)
    }

    /// The same for one of the ``ruleQueues``.
    func forEach(inQueue id: UInt64, from start: UInt64 = 0, _ body: Visitor) throws(SinkFailure) -> Bool {
        var scanner = StreamScanner()
        scanner.add([RowStream(id: id, name: StreamName(scope: 0, rank: 0, action: ""))])
        scanner.skip(to: start)
        return try forEachPage(&scanner, body) { message, _ in
            guard var letter = DeadLetter(decoding: message.body) else { return nil }
            letter.place = .init(isShared: log.isShared, queue: id, position: message.position)
            letter.number = DeadLetter.number(at: letter.place, isParked: letter.isOfRule)
            return letter
        }
    }

    /// The same for the rows of a removed action, in their order.
    func forEachParked(of entry: QueueCatalog.Entry, _ body: Visitor) throws(SinkFailure) -> Bool {
        let sink = contents.catalog.shownID(of: entry)
        var scanner = StreamScanner()
        scanner.add(contents.streams[entry.key] ?? [])
        return try forEachPage(&scanner, body) { message, stream in
            var made: DeadLetter?
            _ = stream.withRow(message, origin: entry.releasedOrigin) { row in
                var letter = DeadLetter(
                    Array(row.frame.bytes), sink: sink, key: entry.key, ruleID: row.use.ruleID,
                    cause: DeadLetter.removedCause, time: entry.removedAt ?? 0)
                letter.reason = "its action was removed"
                letter.request = RequestPreview(
                    url: entry.action.shownURL, body: row.frame.isBodyRow ? Array(row.frame.body) : nil)
                letter.fallback = (Array(row.target), row.definition)
                letter.place = .init(isShared: log.isShared, queue: stream.id, position: message.position)
                letter.number = DeadLetter.number(at: letter.place, isParked: true)
                made = letter
            }
            return made
        }
    }

    private func forEachPage(
        _ scanner: inout StreamScanner, _ body: Visitor, decode: (StoredMessage, RowStream) -> DeadLetter?
    ) throws(SinkFailure) -> Bool {
        let ids = scanner.streams.map(\.id)
        guard let ends = log.store.withStore({ $0.ends(of: ids) }) else { throw Self.closed }
        try log.waitForDisk()
        var hasMore = true
        while hasMore {
            var runs: [(stream: RowStream, positions: Range<UInt64>)] = []
            var room = Self.page
            let scanned = log.store.withStore { store in
                scanner.scan(store, to: ends) { stream, entry in
                    guard room.count > 0, room.bytes > 0 else { return false }
                    room = (room.count - 1, room.bytes - entry.bytes)
                    runs.extend(with: entry.position, of: stream)
                    return true
                }
            }
            guard let scanned else { throw Self.closed }
            hasMore = scanned
            var page: [DeadLetter] = []
            for (stream, positions) in runs {
                page += try read(positions, of: stream, decode)
            }
            if !page.isEmpty, try !body(page) { return false }
        }
        return true
    }

    private func read(
        _ positions: Range<UInt64>, of stream: RowStream, _ decode: (StoredMessage, RowStream) -> DeadLetter?
    )
        throws(SinkFailure) -> [DeadLetter]
    {
        while true {
            var letters: [DeadLetter] = []
            switch reader.read(
                positions, of: stream.id, { if let letter = decode($0, stream) { letters.append(letter) } })
            {
            case .complete: return letters
            case .pending: try log.waitForDisk()
            case .failed(let reason): throw SinkFailure("cannot read the dead letters: \(reason)")
            }
        }
    }

    static let closed = SinkFailure("the node is stopping or is no longer the leader; run the command again")
}

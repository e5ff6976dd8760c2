import Archive
import Buffers
import Foundation
import Streams
import Synchronization

@testable import Broker

/// The archives `flow` of several nodes, as a stream reads them. A node that is down has copies that lack its last rows.
///
/// `@unchecked Sendable`: everything is under `lock`.
final class SampleStream: StreamSource, @unchecked Sendable {
    private struct Node {
        let archive: SampleArchive
        let writer: ArchiveWriter
        /// While it is down: where its copies end.
        var copiedUntil: RowMark?
        /// The number of an earlier file that has no copy.
        var uncopiedFile: Int?
        var hasLeft = false
    }

    static let definition = StreamDefinition(name: "flow", maxAge: nil, maxReaders: 8)

    private let lock = NSRecursiveLock()
    private var nodes: [String: Node] = [:]
    private var time = SampleArchive.start
    private var count = 0
    private var deletions: [StreamGap] = []

    init(nodes names: [String]) throws { for name in names { try add(name) } }

    func add(_ name: String) throws {
        let archive = try SampleArchive(node: name)
        let writer = try archive.writer(maxFileBytes: 8000)
        lock.withLock { nodes[name] = Node(archive: archive, writer: writer) }
    }

    /// - Returns: the messages' numbers, which rise with their times.
    @discardableResult
    func publish(_ messages: Int, on node: String) throws -> [Int] {
        try lock.withLock {
            guard let node = nodes[node], node.copiedUntil == nil else { return [] }
            let numbers = Array(count..<count + messages)
            try node.archive.append(
                numbers.map { .init(number: $0, time: time + Int64($0 - count)) }, to: node.writer)
            try node.archive.finishSealed()
            count += messages
            time += Int64(messages)
            return numbers
        }
    }

    func wait(milliseconds: Int64) { lock.withLock { time += milliseconds } }

    /// Its copies lack the last rows of its open file. If that is all of them, nobody knows of the file.
    func stop(_ node: String, uncopied rows: Int, uncopiedFile: Int? = nil) {
        lock.withLock {
            guard let end = nodes[node]?.archive.store.end(of: "flow"), nodes[node]?.copiedUntil == nil else { return }
            let isCopied = end.row > rows
            nodes[node]?.uncopiedFile = uncopiedFile
            nodes[node]?.copiedUntil =
                isCopied
                ? end.at(row: end.row - rows) : RowMark(start: 0, number: end.number - 1, row: RowMark.endOfFile)
        }
    }

    func start(_ node: String) {
        lock.withLock {
            nodes[node]?.copiedUntil = nil
            nodes[node]?.uncopiedFile = nil
            nodes[node]?.hasLeft = false
        }
    }

    func remove(_ node: String) { lock.withLock { nodes[node]?.hasLeft = true } }

    func deleteFile(_ number: Int, of node: String) throws {
        try lock.withLock {
            guard let listed = try nodes[node]?.archive.store.files().first(where: { $0.file.name.number == number })
            else { return }
            deletions = [StreamGap("retention", since: 0, until: listed.entry.latest + 1)]
            try listed.file.delete()
        }
    }

    // MARK: StreamSource

    var streams: [StreamDefinition] { [Self.definition] }
    var members: [String] { lock.withLock { nodes.filter { !$0.value.hasLeft }.map(\.key) } }
    var now: Int64 { lock.withLock { time } }

    func status(of stream: String, on node: String, reply: @escaping @Sendable (LaneStatus?) -> Void) {
        reply(
            lock.withLock {
                guard let node = nodes[node], node.copiedUntil == nil else { return nil }
                return LaneStatus(end: node.archive.store.end(of: stream), time: time, completeUntil: time + 1)
            })
    }

    func map(of stream: StreamDefinition, excluding silent: Set<String>, bucketSince: Int64?) throws -> StreamMap {
        let lanes = try lock.withLock {
            try nodes.map { name, node in
                let state: Lane.State = node.hasLeft ? .left : node.copiedUntil == nil ? .running : .down
                let files = try node.archive.store.files().filter {
                    $0.file.name.number <= node.copiedUntil?.number ?? .max && $0.file.name.number != node.uncopiedFile
                }
                let holders = files.map { Lane.Holder($0.entry, on: state == .running ? name : "copies") }
                return Lane(node: name, state: state, createdAt: 0, holders: holders, reader: name)
            }
        }
        return StreamMap(lanes: lanes, unlistedUntil: nil) { [gaps = lock.withLock { deletions }] _ in gaps }
    }

    func run(_ scan: FileScan, on holder: String?, isLive: Bool) throws -> FileScan.Result {
        try lock.withLock {
            guard let node = nodes[scan.file.name.node], holder == "copies" || node.copiedUntil == nil else {
                throw ArchiveError("the node is down")
            }
            let end = node.copiedUntil.flatMap { $0.number == scan.file.name.number ? $0.row : nil } ?? .max
            let rows = scan.rows.lowerBound..<max(scan.rows.lowerBound, min(scan.rows.upperBound, end))
            return try FileScan(
                scan.file, isObject: false, rows: rows, since: scan.since, topic: scan.topic,
                maxBytes: min(scan.maxBytes, 3000)
            ).run(in: SearchSources(node.archive.store))
        }
    }

    func submit(readsBucket: Bool, _ step: @escaping @Sendable () -> Void) {
        DispatchQueue.global().async(execute: step)
    }
}

/// Collects what a subscription gets. Any thread.
final class StreamClient: Sendable {
    struct Received {
        var numbers: [Int] = []
        var cursors: [String] = []
        var gaps: [StreamGap] = []
        /// For each notice that it has caught up, the messages that it had by then.
        var caughtUpAfter: [Int] = []
        var unreleased = 0
        var reader: (any StreamReading)?
    }

    private let state = Mutex(Received())
    private let arrivals = DispatchSemaphore(value: 0)

    init(_ hub: StreamHub, filter: String = "#", offset: String) throws(StreamRefusal) {
        let cursor = try hub.locate("flow", filter: filter, offset: offset).cursor
        let reader = try hub.open(StreamRequest(stream: "flow", filter: filter, cursor: cursor)) { [self] in add($0) }
        state.withLock { $0.reader = reader }
    }

    var received: Received { state.withLock { $0 } }

    func close() { state.withLock { $0.reader.take() }?.close() }

    /// Releases what it has got, until the condition holds.
    /// - Returns: false if nothing has arrived for half a minute.
    func read(until condition: (Received) -> Bool) -> Bool {
        while !condition(received) {
            let (reader, bytes) = state.withLock { ($0.reader, exchange(&$0.unreleased, with: 0)) }
            reader?.release(bytes: bytes)
            guard arrivals.wait(timeout: .now() + 30) == .success else { return false }
        }
        return true
    }

    private func add(_ events: [StreamEvent]) {
        state.withLock { state in
            for event in events {
                state.unreleased += event.cost
                switch event {
                case .message(let message):
                    let payload = withExtendedLifetime(message) {
                        String(decoding: message.content.view.payload, as: UTF8.self)
                    }
                    state.numbers.append(Int(payload.prefix(while: \.isNumber)) ?? -1)
                    state.cursors.append(message.cursor)
                case .gap(let gap): state.gaps.append(gap)
                case .caughtUp: state.caughtUpAfter.append(state.numbers.count)
                case .progress, .paused, .closed: break
                }
            }
        }
        arrivals.signal()
    }
}

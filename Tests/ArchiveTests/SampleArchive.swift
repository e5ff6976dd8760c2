import Archive
import Buffers
import Foundation
import RuleEngine

/// One node's archive `flow` in a temporary folder.
final class SampleArchive {
    struct Event {
        let number: Int
        let time: Int64
        var padding = ""
        var reason = ""
        var client: String { "dev-\(number % 50)" }
        var topic: String { "plant/\"\(number % 7)\"/温度" }
    }

    static let start: Int64 = 1_800_000_000_000

    let node: String
    let dataDirectory = NSTemporaryDirectory() + "sluice-archive-\(UInt64.random(in: .min ... .max))"
    private(set) var store: ArchiveStore
    var path: String { store.directory(of: "flow") }
    private(set) var sealed: [SealedFile] = []

    init(node: String = "n1@h") throws {
        self.node = node
        store = ArchiveStore(dataDirectory: dataDirectory)
        try FileManager.default.createDirectory(atPath: dataDirectory, withIntermediateDirectories: true)
    }

    deinit {
        do { try FileManager.default.removeItem(atPath: dataDirectory) } catch {
            print("\(dataDirectory) is left: \(error)")
        }
    }

    /// Forgets what a process would.
    func restart() {
        store = ArchiveStore(dataDirectory: dataDirectory)
        sealed = []
    }

    /// Writes the events as finished files.
    func write(_ events: [Event], maxFileBytes: Int = 1 << 20) throws {
        let writer = try writer(maxFileBytes: maxFileBytes)
        try append(events, to: writer)
        writer.seal()
        try finishSealed()
    }

    func report() throws -> NodeReport {
        var report = NodeReport(node: node, instance: node, cluster: "1", isCore: true, time: Self.start)
        report.setFiles(try store.files().map(\.entry))
        report.archives = try store.states()
        return report
    }

    /// Nearly sorted, as several shards write them.
    static func events(_ numbers: Range<Int>, _ random: inout SplitMix64) -> [Event] {
        numbers.map { Event(number: $0, time: start + Int64($0) + .random(in: 0..<300, using: &random)) }
    }

    func writer(maxFileBytes: Int = 1 << 20, maxFileSize: Int = .max) throws -> ArchiveWriter {
        try ArchiveWriter(
            .rows, of: "flow", in: store, node: node, limits: .init(length: maxFileBytes, size: maxFileSize)
        ) {
            [unowned self] in
            sealed.append($0)
        }
    }

    func append(_ events: [Event], to writer: ArchiveWriter) throws {
        let (arena, output) = (Arena(), OutputBuffer())
        let rows = try events.map { event in
            let members = [
                "event": event.reason.isEmpty ? "message.publish" : "message.dropped", "reason": event.reason,
                "clientid": event.client, "topic": event.topic,
                "payload": "\(event.number) \(event.padding)",
            ]
            let row = try arena.object(
                members.map { try Member(key: arena.string($0.key).bytes, value: arena.string($0.value)) })
            output.removeAll()
            let isPacked = try ArchiveRowWriter.append(row, at: event.time, to: output, arena: arena)
            let id = RowID(producer: UInt64(event.number % 2), number: UInt64(event.number + 1))
            return ArchiveWriter.Row(
                id: id, milliseconds: event.time, content: try arena.string(copying: output.bytes).bytes,
                isPacked: isPacked)
        }
        var committed = 0
        try withExtendedLifetime(arena) { try writer.append(rows, committed: &committed, now: Self.start) }
    }

    func finishSealed() throws {
        for file in exchange(&sealed, with: []) { try ArchiveFinisher.finish(file) }
    }

    /// The numbers of all matches in its own files and its copies, through all pages.
    func search(_ filter: ArchiveFilter = ArchiveFilter(), limit: Int = 10_000, budget: Duration = .seconds(60)) throws
        -> (numbers: [Int], damage: [String])
    {
        restartCaches()
        let scope = QueryPlan(reports: [try report()], objects: [], reader: node).scopes[node] ?? SearchScope()
        return try Self.numbers(ArchiveSearch(SearchSources(store, scope: scope), filter, budget: budget), limit: limit)
    }

    private func restartCaches() { store = ArchiveStore(dataDirectory: dataDirectory) }

    static func numbers(_ search: ArchiveSearch, limit: Int = 10_000) throws -> (numbers: [Int], damage: [String]) {
        var (numbers, damage, after): ([Int], [String], ArchivePosition?) = ([], [], nil)
        repeat {
            let page = try search.page(after: after, limit: limit)
            numbers += page.matches.map(Self.number)
            damage += page.damage
            after = page.next
        } while after != nil
        return (numbers, damage)
    }

    static func number(_ match: ArchivePage.Match) -> Int {
        match.json.firstRange(of: #""payload":""#).flatMap {
            Int(match.json[$0.upperBound...].prefix(while: \.isNumber))
        } ?? -1
    }
}

import Archive
import Buffers
import Foundation
import RuleEngine

/// An archive in a temporary folder.
final class SampleArchive {
    struct Event {
        let number: Int
        let time: Int64
        var client: String { "dev-\(number % 50)" }
        var topic: String { "plant/\"\(number % 7)\"/温度" }
    }

    static let start: Int64 = 1_800_000_000_000

    let path = NSTemporaryDirectory() + "sluice-archive-\(UInt64.random(in: .min ... .max))"
    private(set) var sealed: [ArchiveFile] = []

    deinit { do { try FileManager.default.removeItem(atPath: path) } catch { print("\(path) is left: \(error)") } }

    /// Nearly sorted, as several shards write them.
    static func events(_ numbers: Range<Int>, _ random: inout SplitMix64) -> [Event] {
        numbers.map { Event(number: $0, time: start + Int64($0) + .random(in: 0..<300, using: &random)) }
    }

    func writer(maxFileBytes: Int = 1 << 20) throws -> ArchiveWriter {
        try ArchiveWriter(directory: path, node: "n1@h", maxFileBytes: maxFileBytes) { [unowned self] in
            sealed.append($0)
        }
    }

    func append(_ events: [Event], to writer: ArchiveWriter) throws {
        let (arena, output) = (Arena(), OutputBuffer())
        let rows = try events.map { event in
            let members = [
                "event": "message.publish", "clientid": event.client, "topic": event.topic,
                "payload": "\(event.number)",
            ]
            let row = try arena.object(
                members.map { try Member(key: arena.string($0.key).bytes, value: arena.string($0.value)) })
            output.removeAll()
            try ArchiveRowWriter.append(row, at: event.time, to: output, arena: arena)
            let id = ArchiveWriter.RowID(producer: UInt64(event.number % 2), number: UInt64(event.number + 1))
            return ArchiveWriter.Row(
                id: id, milliseconds: event.time, line: try arena.string(copying: output.bytes).bytes)
        }
        var committed = 0
        try withExtendedLifetime(arena) { try writer.append(rows, committed: &committed, now: Self.start) }
    }

    func finishSealed() throws {
        for file in exchange(&sealed, with: []) { try ArchiveFinisher.finish(file) }
    }

    /// The numbers of all matches, through all pages.
    func search(_ filter: ArchiveFilter = ArchiveFilter(), limit: Int = 10_000, budget: Duration = .seconds(60)) throws
        -> (numbers: [Int], damage: [String])
    {
        let search = ArchiveSearch(path, filter, cache: IndexCache(), budget: budget)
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

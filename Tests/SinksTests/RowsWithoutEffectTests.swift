import Buffers
import RowQueue
import Testing

@testable import Sinks

struct `Rows without effect` {
    private static let commands: [(String, ReplyWithoutEffect?)] = [
        ("set k v nx", .null), ("SET k v XX EX 5", .null), ("SET k v XX GET", .null), ("SET k v NX GET", .text),
        ("SET k v GET", nil), ("SET GET GET NX", .null), ("XADD k NOMKSTREAM * f v", .null),
        ("SETNX k v", .zero), ("LPUSHX k v", .zero), ("EXPIRE k 5", .zero), ("PUBLISH c v", .zero),
        ("ZADD k NX 1 m", .zero), ("ZADD k XX CH 1 m", .zero), ("ZADD k GT INCR 1 m", .null),
        ("ZADD k 1 NX", nil), ("ZADD k XX 1 m", nil), ("ZADD k CH 1 m", nil),
        ("HSET k f v", nil), ("SADD k m", nil), ("INCRBY k -1", nil), ("EVAL script 0", nil),
    ]

    @Test(arguments: commands)
    func `a Redis command decides which reply means no effect`(command: String, reply: ReplyWithoutEffect?) {
        #expect(ReplyWithoutEffect(command.split(separator: " ").map(String.init)) == reply)
    }

    private static let points: [(String, String, Bool)] = [
        ("m,t=a v=1 5000", "m,t=a v=22 5000", true),
        (#"m s="a, b=\" 1",v=1 5000"#, #"m s="",v=2i 5000"#, true),
        ("m v=1 5000\nn w=1 5000", "m v=2 5000\nn w=2 5000", true),
        ("m,t=a v=1 5000", "m,t=b v=1 5000", false),
        (#"m,t=a\ b,u=1 v=1 5000"#, #"m,t=a\ b,u=2 v=1 5000"#, false),
        ("m v=1 5000", "m v=1 6000", false),
        ("m v=1,w=1 5000", "m v=1,x=1 5000", false),
        ("m v=1 5000\nn,t=a w=1 5000", "m v=1 5000\nn,t=b w=1 5000", false),
    ]

    @Test(arguments: points)
    func `an InfluxDB row overwrites one with its series, time and fields`(one: String, other: String, overwrites: Bool)
    {
        var recent = RecentPoints(.ms)
        let results = [(one, 1), (one, 1), (other, 2)].map { Self.note($0.0, of: $0.1, in: &recent) }
        #expect(results == [false, false, overwrites])
    }

    @Test func `only recent InfluxDB rows are remembered`() {
        var recent = RecentPoints(.ns)
        let count = 2 * RecentPoints.capacity + 1
        for row in 0..<count { _ = Self.note("m v=1 \(row)", of: row, in: &recent) }
        let results = [0, count - RecentPoints.capacity].map { Self.note("m v=2 \($0)", of: count, in: &recent) }
        #expect(results == [false, true])
    }

    private static func note(_ lines: String, of row: Int, in recent: inout RecentPoints) -> Bool {
        Array("\(lines)\n".utf8).withUnsafeBytes { recent.note($0, of: DeliveryID(high: 1, low: UInt64(row))) }
    }
}

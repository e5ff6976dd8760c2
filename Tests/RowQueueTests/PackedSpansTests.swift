import Buffers
import RowQueue
import Testing

@Suite struct PackedSpansTests {
    @Test(arguments: [2, 200])
    func `spans are unpacked as they were packed`(streams: Int) {
        var random = SplitMix64(seed: UInt64(streams))
        let spans = (0..<500).map { _ in
            let stream = UInt64.random(in: 1...UInt64(streams), using: &random) << 44
            let place = (Bool.random(using: &random) ? 1 << 63 : 0) | stream | .random(in: 0..<1 << 43, using: &random)
            let use = Int.random(in: 0...300, using: &random)
            let time = Bool.random(using: &random) ? 0 : Int64.random(in: 1...(1 << 60), using: &random)
            var span = RowSpan(RowPlace(rawValue: place), use: use, bytes: 200, queuedAt: time)
            let next = RowPlace(rawValue: place + .random(in: 1...70, using: &random))
            _ = span.join(RowSpan(next, use: use, bytes: 300, queuedAt: time))
            return span
        }
        let unpacked = PackedSpans(spans).unpack()
        #expect(
            unpacked.elementsEqual(spans) {
                $0.hasSameRows(as: $1) && ($0.use, $0.bytes, $0.queuedAt) == ($1.use, $1.bytes, $1.queuedAt)
            })
        #expect(PackedSpans(spans).unpack(limit: 1).map(\.first) == [spans[0].first])
    }
}

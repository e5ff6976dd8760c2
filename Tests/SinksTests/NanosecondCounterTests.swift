import Dispatcher
import RowQueue
import Testing

struct NanosecondCounterTests {
    @Test(arguments: [2, 3, 64])
    func `the shards of a node never give two rows of a millisecond the same nanosecond`(shards: Int) {
        var counters = (0..<shards).map { NanosecondCounter(shard: $0, of: shards) }
        for millisecond in 0..<Int64(1000 / shards) {
            var taken: [UInt32] = []
            for shard in counters.indices {
                let id = DeliveryID(high: UInt64(shard), low: UInt64(millisecond))
                taken += (0..<1000).map { _ in counters[shard].next(in: millisecond, id: id) }
            }
            #expect(zip(taken, taken.dropFirst()).allSatisfy { $0 < $1 } && taken.last ?? .max < 1_000_000)
        }
    }
}

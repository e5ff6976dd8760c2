import RowQueue
import Testing

@Suite struct SharedFillTests {
    @Test func `a buffer stays full through a change of its sender`() {
        var fill = SharedFill()
        fill.update(bytes: 1100, maxBytes: 1000, isSenderFull: true)
        // The sender is gone, then no core tells the size, and then the next sender has not counted the rows yet.
        for (bytes, report) in [(1100, nil), (nil, nil), (1100, false)] as [(Int?, Bool?)] {
            fill.update(bytes: bytes, maxBytes: 1000, isSenderFull: report)
            #expect(fill.isFull)
        }
        fill.update(bytes: 700, maxBytes: 1000, isSenderFull: false)
        #expect(!fill.isFull)
    }

    @Test func `the size alone makes a buffer full only without a report`() {
        var fill = SharedFill()
        fill.update(bytes: 1100, maxBytes: 1000, isSenderFull: false)
        #expect(!fill.isFull)
        fill.update(bytes: 1100, maxBytes: 1000, isSenderFull: nil)
        #expect(fill.isFull)
    }

    @Test func `a buffer is overfull beyond twice its bound and 64 MB`() {
        var fill = SharedFill()
        fill.update(bytes: 2000 + 64 << 20, maxBytes: 1000, isSenderFull: true)
        #expect(!fill.isOverfull)
        fill.update(bytes: 2002 + 64 << 20, maxBytes: 1000, isSenderFull: true)
        #expect(fill.isOverfull)
    }
}

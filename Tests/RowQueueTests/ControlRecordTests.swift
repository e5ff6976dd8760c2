import Testing

@testable import RowQueue

/// How the control queue's records change the leases of one queue. [ADR-0037] [ADR-0054]
@Suite struct ControlRecordTests {
    private var catalog = QueueCatalog()
    private let key: UInt64

    init() { key = catalog.apply(RuleManifest([.named("a")], generation: 1), recordsStreams: true)[0] }

    private var leases: [QueueCatalog.Lease] { catalog.entries[0].leases }

    private mutating func apply(_ records: ControlRecord...) { for record in records { record.apply(to: &catalog) } }

    @Test mutating func `of two grants for one epoch the first counts`() {
        apply(.grant(key: key, epoch: 0, to: "a"), .grant(key: key, epoch: 0, to: "b"))
        #expect(leases == [.init(epoch: 1, holder: "a")])
    }

    @Test mutating func `a move names the successor, and a late one does not disturb that`() {
        apply(.grant(key: key, epoch: 0, to: "a"), .move(key: key, epoch: 1, to: "b"))
        #expect(leases == [.init(epoch: 1, holder: "a", successor: "b")])
        apply(.grant(key: key, epoch: 1, to: "b"), .move(key: key, epoch: 1, to: "c"))
        #expect(leases == [.init(epoch: 2, holder: "b")])
    }

    @Test mutating func `the partitions change only while one core holds them all`() {
        apply(.grant(key: key, epoch: 0, to: "a"), .divide(key: key, epoch: 1, among: ["b", "a"]))
        #expect(leases.count == 1)
        apply(.divide(key: key, epoch: 1, among: ["a", "b"]))
        #expect(leases == [.init(epoch: 2, holder: "a"), .init(epoch: 2, holder: "a", successor: "b")])
        #expect(catalog.reloaded == catalog)
        let gather = ControlRecord.divide(key: key, epoch: 2, among: ["a"])
        apply(gather, .grant(key: key &+ 1, epoch: 2, to: "b"), gather)
        #expect(leases.map(\.holder) == ["a", "b"])
        apply(.grant(key: key &+ 1, epoch: 3, to: "a"), gather)
        #expect(leases == [.init(epoch: 5, holder: "a")])
    }

    @Test mutating func `an unknown stream joins the queue of its name, and that of an inline action is parked`() {
        let streams = ["http:a", "http:r~1"].map { StreamName(scope: 99, rank: 1, action: $0) }
        for stream in streams + streams { apply(.adopt(stream, owner: stream, time: 5)) }
        #expect(streams.map { catalog.index(of: $0) } == [0, 1])
        #expect(catalog.entries.map(\.removedAt) == [nil, 5])
    }
}

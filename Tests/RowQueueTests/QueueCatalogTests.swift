import Buffers
import Testing

@testable import RowQueue

/// A queue keeps its identity through edits of the rules. [ADR-0037]
@Suite struct QueueCatalogTests {
    private var catalog = QueueCatalog()

    @discardableResult
    private mutating func install(_ actions: [ActionIdentity]) -> [UInt64] {
        catalog.apply(RuleManifest(actions, generation: catalog.generation + 1), recordsStreams: true)
    }

    @Test mutating func `an edited action keeps its key, its pause and its earlier streams`() throws {
        let key = install([.named("a")])[0]
        catalog.update(at: 0) { $0.isPaused = true }
        #expect(install([.named("a", version: 2)]) == [key])
        let entry = try #require(catalog.entry(key))
        #expect(entry.action.rank == 2 && entry.isPaused == true)
        #expect(entry.streams.filter { !$0.isReleased }.map(\.rank) == [1, 2])
    }

    @Test mutating func `a removed action loses its lease and its pause, and gets its queue back`() throws {
        let key = install([.named("a")])[0]
        catalog.update(at: 0) { ($0.isPaused, $0.leases) = (true, [.init(epoch: 3, holder: "n")]) }
        install([])
        let removed = try #require(catalog.entry(key))
        #expect(removed.removedAt == 2 && removed.isPaused == false && removed.leases == [.init(epoch: 4)])
        #expect(install([.named("a")]) == [key])
        #expect(catalog.entries.map(\.removedAt) == [nil])
    }

    @Test mutating func `an action that a node cannot load is not removed`() {
        install([.named("a"), .inline(1, url: "x")])
        var manifest = RuleManifest([], generation: 2)
        manifest.incomplete = ["http:a", "rule:r"]
        catalog.apply(manifest, recordsStreams: true)
        #expect(catalog.entries.map(\.removedAt) == [nil, nil])
    }

    @Test mutating func `the rules of a node that is late undo no edit, and their rows have a queue`() {
        catalog.apply(RuleManifest([.named("a", version: 2), .named("b")], generation: 2), recordsStreams: true)
        let keys = catalog.apply(RuleManifest([.named("a"), .named("old")], generation: 1), recordsStreams: true)
        #expect(catalog.generation == 2 && catalog.entries.map(\.action.rank) == [2, 1, 1])
        #expect(catalog.entries.map(\.removedAt) == [nil, nil, 1])
        #expect(keys == [catalog.entries[0].key, catalog.entries[2].key])
        #expect(catalog.index(of: ActionIdentity.named("a").stream(in: RuleManifest.testCluster)) == 0)
    }

    @Test mutating func `a removed inline action is shown with a suffix once another has its position`() {
        catalog.apply(RuleManifest([.inline(1, url: "x"), .inline(2, url: "y")], generation: 1), recordsStreams: false)
        catalog.apply(RuleManifest([.inline(1, url: "y")], generation: 2), recordsStreams: false)
        let shown = catalog.entries.map(catalog.shownID)
        #expect(catalog.entries.map(\.action.shownURL) == ["y", "x"])
        #expect(shown[0] == "http:r~1" && shown[1].hasPrefix("http:r~1@"))
    }

    @Test mutating func `pruning keeps the last 256 removed queues, and all that have rows`() {
        let keys = install((0..<260).map { .named("a\($0)") })
        install([])
        catalog.prune(hasRows: { $0.key == keys[1] }, exists: { _ in false })
        #expect(catalog.entries.map(\.key) == [keys[1]] + keys[4...])
    }

    @Test mutating func `pruning keeps the name of an old stream only if that exists`() {
        for version: UInt64 in 1...20 { install([.named("a", version: version)]) }
        catalog.prune(hasRows: { _ in true }, exists: { $0.rank == 2 })
        #expect(catalog.entries[0].streams.filter { !$0.isReleased }.map(\.rank) == [2] + Array(13...20))
    }

    /// The model is a dictionary of keys, by a named action's name and by an inline action's URL.
    @Test(arguments: 1...4)
    mutating func `no queue changes its receiver through random edits, moves, removals and restarts`(seed: UInt64)
        throws
    {
        var random = SplitMix64(seed: seed)
        var model: [String: UInt64] = [:]
        var (names, urls): ([String: UInt64], [String]) = ([:], [])
        for step: UInt64 in 1...80 {
            let (name, url) = ("a\(random.next() % 4)", "url\(random.next() % 5)")
            switch random.next() % 4 {
            case 0: names[name] = names[name] == nil ? 1 : nil
            // A removed action gets its queue back by its definition, so only those that stay are edited.
            case 1: names["stays"] = step
            case 2: urls = urls.contains(url) ? urls.filter { $0 != url } : urls + [url]
            default: urls.shuffle(using: &random)
            }
            let actions =
                names.sorted(by: <).map { ActionIdentity.named($0, version: $1) }
                + urls.enumerated().map { ActionIdentity.inline($0 + 1, url: $1) }
            let keys = catalog.apply(RuleManifest(actions, generation: step), recordsStreams: false)
            for (action, key) in zip(actions, keys) {
                let known = model.updateValue(key, forKey: action.name ?? action.shownURL)
                try #require(known ?? key == key && catalog.entry(key)?.action == action, "step \(step)")
            }
            try #require(catalog.entries.map(\.key).sorted() == Set(model.values).sorted(), "step \(step)")
            try #require(catalog.entries.count == model.count, "step \(step)")
            try #require(catalog.entries.filter { $0.removedAt == nil }.map(\.key).sorted() == keys.sorted())
            try #require(catalog.reloaded == catalog, "step \(step)")
        }
    }
}

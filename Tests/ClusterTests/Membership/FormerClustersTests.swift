import Foundation
import Logging
import Membership
import Testing

/// What a node that joins and leaves again and again leaves behind.
@Suite struct FormerClustersTests {
    @Test func `The newest are kept, by date, time and number, and the latest whatever its date`() {
        let kept = [
            "cluster.20261125-030911-10", "cluster.20261125-030911-2", "cluster.20261125-030911-9",
            "cluster.20261125-030912", "cluster.20200101-000000",
        ]
        let others = ["cluster", "cluster.old", "cluster.20261125", "cluster.20261125-030911-x", "cookie"]
        let old = ["cluster.20261125-030911", "cluster.20251231-235959"]
        #expect(FormerClusters.superseded(old + kept + others, latest: kept[4]).sorted() == old.sorted())
    }

    @Test func `What was set aside before a join that goes on is kept`() throws {
        let folder = NSTemporaryDirectory() + "former-\(UUID().uuidString)"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let storage = RaftStorage(dataDirectory: folder, logger: Logger(label: "test"))
        func former() throws -> Int {
            try FileManager.default.contentsOfDirectory(atPath: folder).count { $0.hasPrefix("cluster.") }
        }
        for _ in 0..<8 {
            _ = try storage.identity()
            _ = try storage.setAside()
        }
        #expect(try former() == FormerClusters.kept)
        let own = try storage.identity().identity
        let place = try storage.setAside()
        for _ in 0..<8 {
            var (identity, _) = try storage.identity()
            identity.joining = ["h:1"]
            try storage.keep(identity)
            _ = try storage.setAside()
        }
        try storage.bringBack(place)
        #expect(try storage.identity().identity == own)
    }
}

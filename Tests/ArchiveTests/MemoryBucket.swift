import Archive
import Foundation
import HTTPClient

/// A bucket in memory. A crash may come before an object is stored, or before the answer arrives.
final class MemoryBucket: ObjectStorage {
    var objects: [String: (bytes: [UInt8], sha256: String)] = [:]
    private(set) var fetchedBytes = 0
    private(set) var reads = 0
    /// Makes a listing faulty: it gets the keys after a marker, and returns those that are listed.
    var listed: (_ keys: [String], _ marker: String) -> [String] = { keys, _ in keys }

    static func target(prefix: String = "p/") throws -> UploadTarget {
        let url = "http://127.0.0.1:9/bucket"
        return UploadTarget(
            endpoint: HTTPEndpoint(try HTTPAddress(url)), url: url, bucket: "bucket", prefix: prefix,
            signing: .init(region: "r", service: "s3", keyID: "id", secret: "secret"))
    }

    func create(_ key: String, _ content: ObjectContent) throws(ArchiveError) -> Bool {
        guard CrashPoint.isReached?() != true else { throw ArchiveError("crashed before the request") }
        var bytes = [UInt8](repeating: 0, count: content.size)
        guard pread(content.descriptor, &bytes, content.size, 0) == content.size else {
            throw ArchiveError("the file is short")
        }
        objects[key] = objects[key] ?? (bytes, content.sha256)
        guard CrashPoint.isReached?() != true else { throw ArchiveError("crashed before the answer") }
        return objects[key]?.sha256 == content.sha256
    }

    func read(_ key: String, _ range: Range<Int>) throws(ArchiveError) -> [UInt8] {
        reads += 1
        guard let bytes = objects[key]?.bytes else { throw ArchiveError("no such key", code: ENOENT) }
        fetchedBytes += range.count
        return Array(bytes[range])
    }

    /// The first page is empty, as it is in a bucket that begins with many delete markers.
    func list(prefix: String, after key: String, token: String?) -> (objects: [(key: String, size: Int)], next: String?)
    {
        guard let token else { return ([], key) }
        let found = listed(objects.keys.filter { $0.hasPrefix(prefix) && $0 > key }.sorted(), key).filter { $0 > token }
        return (found.prefix(3).map { ($0, objects[$0]?.bytes.count ?? 0) }, found.count > 3 ? found[2] : nil)
    }

    /// A search of the node's files and the objects.
    func search(_ archive: SampleArchive, _ filter: ArchiveFilter = ArchiveFilter(), budget: Duration = .seconds(60))
        throws
        -> ArchiveSearch
    {
        let target = try Self.target()
        let objects = try ObjectListings().files(of: "flow", in: target, for: filter, token: 0) { self }
        let plan = QueryPlan(reports: [try archive.report()], objects: objects, reader: archive.node)
        let sources = SearchSources(
            archive.store, scope: plan.scopes[archive.node] ?? SearchScope(), targets: ["flow": target],
            connect: { _ in self })
        return ArchiveSearch(sources, filter, budget: budget)
    }
}

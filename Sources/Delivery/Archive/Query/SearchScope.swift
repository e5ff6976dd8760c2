package import RuleEngine

/// The files that one node searches for one query.
package struct SearchScope: Sendable, Codable {
    /// On its disk.
    package var files: [ArchiveFileName] = []
    /// In their archives' buckets.
    package var objects: [FileEntry] = []

    package init() {}

    package var isEmpty: Bool { files.isEmpty && objects.isEmpty }

    package var archives: [String] { (files + objects.map(\.name)).map(\.archive) }

    package func limited(to names: Set<ArchiveFileName>) -> SearchScope {
        var scope = self
        scope.files.removeAll { !names.contains($0) }
        scope.objects.removeAll { !names.contains($0.name) }
        return scope
    }
}

/// Where a node finds the files of a search, and the formats of their payloads.
package struct SearchSources {
    package typealias Connector = (UploadTarget) throws(ArchiveError) -> any ObjectStorage

    let store: ArchiveStore
    /// Nil for the node's own files.
    let scope: SearchScope?
    /// By archive.
    let targets: [String: UploadTarget]
    let resources: RuleResources
    let connect: Connector

    package init(
        _ store: ArchiveStore, scope: SearchScope? = nil, targets: [String: UploadTarget] = [:],
        resources: RuleResources = RuleResources(),
        connect: @escaping Connector = { target throws(ArchiveError) in try S3Client(target.forReading) }
    ) {
        self.store = store
        self.scope = scope
        self.targets = targets
        self.resources = resources
        self.connect = connect
    }
}

/// A file of a search.
struct SearchedFile {
    var entry: FileEntry
    /// Nil for an object.
    let local: ListedFile?
}

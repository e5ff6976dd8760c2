import Glibc

/// Uploads finished files, each once. After a crash at any step it can run again. Confined to one thread.
package struct ArchiveUpload {
    package enum Outcome: Sendable {
        case uploaded
        /// The bucket has other content under its key.
        case conflict
        /// It is damaged on this node. An intact copy may replace it.
        case damaged
    }

    private let archive: String
    private let store: ArchiveStore
    private let target: UploadTarget

    package init(archive: String, store: ArchiveStore, target: UploadTarget) {
        self.archive = archive
        self.store = store
        self.target = target
    }

    /// The node's own files, and the copies that no member lists as its own; oldest first.
    package func pending() throws(ArchiveError) -> [ListedFile] {
        let origins = store.origins
        let marker = target.marker
        return try store.files().filter { listed in
            listed.file.name.archive == archive && listed.file.form == .finished && !listed.uploads.contains(marker)
                && (!listed.entry.isCopy || origins?.listed.contains(listed.file.name) == false)
        }.sorted { ($0.entry.latest, $0.file.name) < ($1.entry.latest, $1.file.name) }
    }

    /// - Parameter acceptsDamage: whether to upload a damaged file, so that its readable rows outlast it.
    package func upload(_ listed: ListedFile, to storage: any ObjectStorage, acceptsDamage: Bool = false)
        throws(ArchiveError) -> Outcome
    {
        let file = try FileHandle(listed.file.path)
        if !acceptsDamage, try !CopyReceiver.isIntact(file.path) {
            store.noteDamage(of: listed)
            return .damaged
        }
        defer { withExtendedLifetime(file) {} }
        guard try storage.create(target.key(of: listed.file.name), ObjectContent(file)) else { return .conflict }
        // If a crash loses the marker, the next attempt finds the object.
        _ = try FileHandle(target.markerPath(of: listed.file), O_WRONLY | O_CREAT | O_NOFOLLOW)
        return .uploaded
    }
}

import Buffers
import Glibc

/// What a node remembers of one archive besides its files. Times are milliseconds since 1970.
package struct ArchiveState: Sendable, Hashable, Codable {
    /// What is stored and sent for an archive without `copies`.
    private static let unsetCopies = 2

    /// Both make up ``configuredCopies``.
    private(set) var copies = Self.unsetCopies
    private var hasSetCopies: Bool?
    /// `max_age` or `max_bytes` has deleted the node's own files between these times. Earlier files of its name are from a
    /// data directory that it no longer has.
    var expiredFrom = Int64.max
    package var expiredUntil: Int64 = 0
    /// Retention has deleted rows up to this time that were not uploaded.
    package var deletedUntil: Int64 = 0
    /// The same for uploaded files.
    package var offloadedUntil: Int64 = 0
    /// The ``UploadTarget/place`` of the last of those, and up to when they went to other places.
    var place: Int64 = 0
    var movedUntil: Int64 = 0
    /// Rises when an uploaded file is deleted, after which a listing of the bucket must be fetched again.
    package var offloads: Int64 = 0
    /// See ``RetentionClock``.
    var trustedTime: Int64 = 0

    package init() {}

    /// As last configured, for when the archive is disabled or removed. Nil for the default, and for a 2 that version 0.3 has stored.
    package var configuredCopies: Int? {
        get { hasSetCopies == true || copies != Self.unsetCopies ? copies : nil }
        set {
            copies = newValue ?? Self.unsetCopies
            hasSetCopies = newValue == nil ? nil : true
        }
    }

    /// Rows that were written and deleted while the clock was ahead must not account for those that are yet to come.
    mutating func limitDeletions(to present: Int64) {
        expiredUntil = min(expiredUntil, present)
        deletedUntil = min(deletedUntil, present)
        offloadedUntil = min(offloadedUntil, present)
        movedUntil = min(movedUntil, present)
    }

    /// Whether the node has deleted the original of this copy.
    func hasExpired(_ entry: FileEntry) -> Bool { entry.name.start >= expiredFrom && entry.latest <= expiredUntil }

    /// Up to when deleted files were uploaded to another bucket or prefix than this.
    package func offloadedUntil(outside target: UploadTarget) -> Int64 {
        place == target.place ? movedUntil : offloadedUntil
    }

    private static func path(_ directory: String) -> String { directory + "/.state" }

    /// The defaults if there is none.
    package init(in directory: String) throws(ArchiveError) {
        guard let bytes = try SmallFile.read(Self.path(directory)) else { return }
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let parts = line.split(separator: "=")
            guard parts.count == 2, let value = Int64(parts[1]) else { continue }
            switch parts[0] {
            case "copies": copies = max(1, Int(value))
            case "has_set_copies": hasSetCopies = value == 0 ? nil : true
            case "expired_from": expiredFrom = value
            case "place": place = value
            case "moved_until": movedUntil = value
            case "expired_until": expiredUntil = value
            case "deleted_until": deletedUntil = value
            case "offloaded_until": offloadedUntil = value
            case "offloads": offloads = value
            case "trusted_time": trustedTime = value
            default: continue
            }
        }
    }

    func save(in directory: String) throws(ArchiveError) {
        let text = """
            copies=\(copies)
            has_set_copies=\(hasSetCopies == true ? 1 : 0)
            expired_from=\(expiredFrom)
            expired_until=\(expiredUntil)
            deleted_until=\(deletedUntil)
            offloaded_until=\(offloadedUntil)
            place=\(place)
            moved_until=\(movedUntil)
            offloads=\(offloads)
            trusted_time=\(trustedTime)

            """
        try SmallFile.replace(Self.path(directory), with: Array(text.utf8))
    }
}

/// A file that is read and replaced whole.
package enum SmallFile {
    /// Nil if it is missing.
    package static func read(_ path: String) throws(ArchiveError) -> [UInt8]? {
        do throws(ArchiveError) {
            let file = try FileHandle(path)
            let buffer = OutputBuffer()
            try file.read(file.size(), at: 0, into: buffer)
            return withExtendedLifetime(buffer) { Array(buffer.bytes) }
        } catch {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        }
    }

    /// After a crash it has the old content or the new one.
    package static func replace(_ path: String, with bytes: [UInt8]) throws(ArchiveError) {
        try Folder.make(parentFolder(of: path))
        try CrashPoint.check()
        do throws(WholeFile.Failure) { try WholeFile.write(bytes, to: path, mode: nil) } catch {
            throw ArchiveError("cannot write \(error)", code: error.code)
        }
    }
}

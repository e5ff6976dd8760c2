import Synchronization

/// Lists archives' files in their buckets, and remembers the lists for a minute. Any thread.
package final class ObjectListings: Sendable {
    private struct Listing {
        let place: String
        let dates: ClosedRange<String>
        let token: Int
        let fetchedAt: ContinuousClock.Instant
        let files: [FileEntry]

        var hasExpired: Bool { .now - fetchedAt > .seconds(60) }
    }

    private static let maxListings = 16
    package static let maxObjects = 200_000

    private let listings = Mutex<[Listing]>([])

    package init() {}

    /// The files of one archive that a search may need.
    /// - Parameters:
    ///   - token: changes when a node may have deleted a file that an earlier list lacks.
    ///   - connect: called unless a list is at hand.
    package func files(
        of archive: String, in target: UploadTarget, for filter: ArchiveFilter, token: Int,
        connect: () throws(ArchiveError) -> any ObjectStorage
    ) throws(ArchiveError) -> [FileEntry] {
        let prefix = target.prefix + ArchiveFileName.encoded(archive) + (filter.series ?? .rows).subfolder + "/date="
        let place = "\(target.marker) \(prefix)"
        let dates = filter.dates
        let known = listings.withLock { listings in
            listings.removeAll(where: \.hasExpired)
            return listings.last { $0.place == place && $0.token == token && $0.dates.contains(dates) }
        }
        if let known, target.isEnabled { return known.files.filter(filter.mayMatch) }
        let files = try Self.fetch(prefix, dates, target, try connect())
        let listing = Listing(place: place, dates: dates, token: token, fetchedAt: .now, files: files)
        listings.withLock { $0 = ($0 + [listing]).suffix(Self.maxListings) }
        return files.filter(filter.mayMatch)
    }

    private static func fetch(
        _ prefix: String, _ dates: ClosedRange<String>, _ target: UploadTarget, _ storage: any ObjectStorage
    ) throws(ArchiveError) -> [FileEntry] {
        var files: [FileEntry] = []
        var token: String?
        // A tilde follows the slash after a date.
        let end = prefix + dates.upperBound + "~"
        var count = 0
        while true {
            let page = try storage.list(prefix: prefix, after: prefix + dates.lowerBound, token: token)
            for (key, size) in page.objects where key < end {
                guard let name = target.name(ofKey: key), (0..<1 << 48).contains(size) else { continue }
                files.append(FileEntry(object: name, bytes: size))
            }
            // An empty page counts too, so that the listing ends.
            count += page.objects.isEmpty ? 1000 : page.objects.count
            guard page.next != nil, page.objects.last?.key ?? "" < end else { return files }
            guard count < maxObjects else {
                throw ArchiveError("the period has more than \(maxObjects) objects; search a shorter one")
            }
            token = page.next
        }
    }
}

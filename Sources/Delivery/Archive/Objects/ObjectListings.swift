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

    /// The keys after one and before another.
    private struct KeyRange: Hashable {
        let prefix: String
        var after: String
        var end: String

        /// SeaweedFS compares `start-after` with a folder's name without its slash, and so omits the folder that it names.
        /// Both bounds therefore lie between the folders of two days.
        init(of archive: String, in target: UploadTarget, for filter: ArchiveFilter) {
            prefix = target.prefix + ArchiveFileName.encoded(archive) + (filter.series ?? .rows).subfolder + "/date="
            let start = min(filter.period.earliest, filter.period.latest)
            let day = ArchiveFileName.day
            after = start < day ? prefix : prefix + ArchiveFileName.date(start - day) + Self.endOfDay
            end = prefix + filter.dates.upperBound + Self.endOfDay
        }

        /// It sorts after the slash that follows a date.
        static let endOfDay = "z"
    }

    private struct Lookup: Hashable {
        let place: Int64
        let range: KeyRange
        let isByKey: Bool
    }

    private static let maxListings = 16
    private static let maxLookups = 4096
    package static let maxObjects = 200_000

    private let listings = Mutex<[Listing]>([])
    private let lookups = Mutex<[Lookup: (files: [FileEntry], expiry: ContinuousClock.Instant)]>([:])

    package init() {}

    /// The files of one archive that a search may need.
    /// - Parameters:
    ///   - token: changes when a node may have deleted a file that an earlier list lacks.
    ///   - connect: called unless a list is at hand.
    package func files(
        of archive: String, in target: UploadTarget, for filter: ArchiveFilter, token: Int,
        connect: () throws(ArchiveError) -> any ObjectStorage
    ) throws(ArchiveError) -> [FileEntry] {
        let range = KeyRange(of: archive, in: target, for: filter)
        let place = "\(target.marker) \(range.prefix)"
        let dates = filter.dates
        let known = listings.withLock { listings in
            listings.removeAll(where: \.hasExpired)
            return listings.last { $0.place == place && $0.token == token && $0.dates.contains(dates) }
        }
        if let known, target.isEnabled { return known.files.filter(filter.mayMatch) }
        let files = try Self.fetch(range, target, try connect())
        let listing = Listing(place: place, dates: dates, token: token, fetchedAt: .now, files: files)
        listings.withLock { $0 = ($0 + [listing]).suffix(Self.maxListings) }
        return files.filter(filter.mayMatch)
    }

    /// The objects that ``files(of:in:for:token:connect:)`` has omitted, although the nodes know that they have written them.
    /// - Parameter missing: gives the files that are neither listed nor among those found so far.
    /// - Returns: maybe also listed objects, and some twice.
    package func unlistedFiles(
        of archive: String, in target: UploadTarget, for filter: ArchiveFilter,
        missing: ([FileEntry]) -> [UnlistedFiles],
        connect: () throws(ArchiveError) -> any ObjectStorage
    ) throws(ArchiveError) -> [FileEntry] {
        let listed = KeyRange(of: archive, in: target, for: CoverageRequest(filter).fileFilter)
        var found: [FileEntry] = []
        var tried: Set<UnlistedFiles> = []
        var storage: (any ObjectStorage)?
        // A listing that is cut short again leaves a smaller hole.
        while case let holes = missing(found).filter({ tried.insert($0).inserted }), !holes.isEmpty {
            for hole in holes {
                var range = listed
                range.after = max(listed.after, String(target.key(of: hole.name).dropLast(hole.bytes == nil ? 0 : 1)))
                range.end = min(listed.end, listed.prefix + hole.lastDate + KeyRange.endOfDay)
                let lookup = Lookup(place: target.place, range: range, isByKey: hole.bytes != nil)
                found += try remembered(lookup) { () throws(ArchiveError) in
                    let bucket = if let storage { storage } else { try connect() }
                    storage = bucket
                    if let files = try hole.probe(target, bucket) { return files }
                    return try Self.fetch(range, target, bucket)
                }
            }
        }
        return found
    }

    /// An expired object stays missing, so its key is asked for less often.
    private func remembered(_ lookup: Lookup, _ find: () throws(ArchiveError) -> [FileEntry]) throws(ArchiveError)
        -> [FileEntry]
    {
        if let known = lookups.withLock({ $0[lookup] }), .now < known.expiry { return known.files }
        let files = try find()
        lookups.withLock { lookups in
            lookups = lookups.count < Self.maxLookups ? lookups.filter { .now < $0.value.expiry } : [:]
            lookups[lookup] = (files, .now + .seconds(files.isEmpty && lookup.isByKey ? 600 : 60))
        }
        return files
    }

    private static func fetch(_ range: KeyRange, _ target: UploadTarget, _ storage: any ObjectStorage)
        throws(ArchiveError) -> [FileEntry]
    {
        var files: [FileEntry] = []
        var token: String?
        let end = range.end
        var count = 0
        while true {
            let page = try storage.list(prefix: range.prefix, after: range.after, token: token)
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

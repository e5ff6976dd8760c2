import Buffers

/// The queues of one log, each with the last definition of its action. A pure value. [ADR-0037]
struct QueueCatalog: Sendable, Equatable {
    struct Entry: Sendable, Equatable {
        /// Never changes. Dead letters and local streams name it.
        let key: UInt64
        var action: ActionIdentity
        /// Milliseconds since 1970. From then on its rows are dead letters.
        var removedAt: Int64?
        /// See ``QueueMatcher/Queue``.
        var isContested = false
        /// Nil if no operator has said either.
        var isPaused: Bool?
        /// The id under which versions up to 0.2 stored its rows and dead letters, and the origin of its URL at that time.
        var releasedID: String?
        var releasedOrigin: UInt64 = 0
        /// In the shared log: the streams that its action has had, and a lease for each partition of its rows.
        var streams: [StreamName] = []
        var leases = [Lease()]

        /// What control records call a partition's lease.
        func key(ofPartition partition: Int) -> UInt64 { key &+ UInt64(partition) }

        /// The latest of its leases' epochs.
        var lastEpoch: UInt64 { leases.map(\.epoch).max() ?? 0 }
        var nextEpoch: UInt64 { lastEpoch + 1 }
    }

    struct Lease: Sendable, Equatable {
        /// Rises with each holder, so that a change that was meant for an earlier one has no effect.
        var epoch: UInt64 = 0
        var holder: String?
        /// The holder is to pass it on to this core.
        var successor: String?
    }

    /// Removed entries without rows are kept for their dead letters, up to this number.
    private static let maxRemoved = 256
    /// Names of streams that are kept although they have no rows, for nodes that are late.
    private static let maxIdleStreams = 16
    private static let format: UInt8 = 1

    private(set) var clusterID: UInt64 = 0
    /// 0 until the first manifest.
    private(set) var generation: UInt64 = 0
    /// The manifests that it has followed.
    private(set) var installs: UInt64 = 0
    /// The removed ones are in the order of their removal.
    private(set) var entries: [Entry] = []

    init() {}

    func index(of key: UInt64) -> Int? { entries.firstIndex { $0.key == key } }
    func index(of stream: StreamName) -> Int? { entries.firstIndex { $0.streams.contains(stream) } }

    mutating func update(at index: Int, _ change: (inout Entry) -> Void) {
        let epoch = entries[index].lastEpoch
        change(&entries[index])
        assert(!entries[index].leases.isEmpty, "A queue has at least one partition.")
        assert(entries[index].lastEpoch >= epoch, "A queue's epoch never falls.")
    }

    /// Whether it has followed this rule set, or a later one.
    func includes(_ manifest: RuleManifest) -> Bool {
        clusterID == manifest.clusterID && generation >= manifest.generation
    }

    /// - Returns: the key of each action's queue.
    @discardableResult
    mutating func apply(_ manifest: RuleManifest, recordsStreams: Bool) -> [UInt64] {
        let isLate = recordsStreams && clusterID == manifest.clusterID && manifest.generation < generation
        let matches = match(manifest, byStreams: recordsStreams)
        let known = entries.count
        var indexes: [Int] = []
        for (action, match) in zip(manifest.actions, matches) {
            let index = match ?? add(action, seed: installs ^ UInt64(bitPattern: manifest.time) << 16)
            if !isLate {
                follow(action, at: index)
            } else if match == nil {
                entries[index].removedAt = manifest.time
            }
            indexes.append(index)
        }
        if recordsStreams { recordStreams(of: manifest, at: indexes) }
        let keys = indexes.map { entries[$0].key }
        guard !isLate else { return keys }
        let matched = Set(indexes)
        let removed = (0..<known).filter {
            !matched.contains($0) && entries[$0].removedAt == nil && !manifest.mayLack(entries[$0].action)
        }
        let added = Set(entries[known...].flatMap(\.action.rules))
        for index in 0..<known where !matched.contains(index) && !added.isDisjoint(with: entries[index].action.rules) {
            entries[index].isContested = true
        }
        for index in removed {
            entries[index].removedAt = manifest.time
            if entries[index].isPaused == true { entries[index].isPaused = false }
            entries[index].leases = [Lease(epoch: entries[index].nextEpoch)]
        }
        let last = Set(removed)
        entries = entries.indices.filter { !last.contains($0) }.map { entries[$0] } + removed.map { entries[$0] }
        clusterID = manifest.clusterID
        generation = manifest.generation
        installs += 1
        return keys
    }

    /// - Returns: for each action, the index of its entry.
    func match(_ manifest: RuleManifest, byStreams: Bool) -> [Int?] {
        var known: [Int: Int] = [:]
        if byStreams {
            var owners: [StreamName: Int] = [:]
            for (index, entry) in entries.enumerated() { for stream in entry.streams { owners[stream] = index } }
            var taken: Set<Int> = []
            for (index, action) in manifest.actions.enumerated() {
                if let owner = owners[action.stream(in: manifest.clusterID)], taken.insert(owner).inserted {
                    known[index] = owner
                }
            }
        }
        let queues = entries.map {
            QueueMatcher.Queue($0.action, isRemoved: $0.removedAt != nil, isContested: $0.isContested)
        }
        // The rules of a cluster that the node joins are no edit of its own.
        let maxRank = manifest.clusterID == 0 ? .max : clusterID == manifest.clusterID ? generation + 1 : 0
        return QueueMatcher.match(manifest, to: queues, known: known, maxRank: maxRank)
    }

    /// What commands call the queue. A removed inline action whose position another one has, or has had, gets a suffix.
    func shownID(of entry: Entry) -> String {
        let action = entry.action
        guard entry.removedAt != nil, action.isInline,
            entries.contains(where: { $0.key != entry.key && $0.action.id == action.id })
        else { return action.id }
        return "\(action.id)@\(action.name ?? String(action.definition & 0xFF_FFFF, radix: 16))"
    }

    private mutating func follow(_ action: ActionIdentity, at index: Int) {
        if installs == 0 || entries[index].action.definition == 0 {
            entries[index].releasedID = action.id
            entries[index].releasedOrigin = action.origin
        }
        entries[index].action = action
        entries[index].removedAt = nil
        entries[index].isContested = false
    }

    private mutating func recordStreams(of manifest: RuleManifest, at indexes: [Int]) {
        // A released name returns with its definition, perhaps for another queue.
        let released = Set(manifest.actions.map(\.streamNamedByDefinition))
        for index in entries.indices { entries[index].streams.removeAll(where: released.contains) }
        for (action, index) in zip(manifest.actions, indexes) {
            let stream = action.stream(in: manifest.clusterID)
            if !entries[index].streams.contains(stream) { entries[index].streams.append(stream) }
            entries[index].streams.append(action.streamNamedByDefinition)
        }
    }

    /// - Returns: the new entry's index.
    private mutating func add(_ action: ActionIdentity, key: UInt64? = nil, seed: UInt64 = 0) -> Int {
        entries.append(
            Entry(key: key ?? stableHash(text: action.id, seed: seed &+ UInt64(entries.count)), action: action))
        return entries.count - 1
    }

    /// The entry for data of which only the action's id is known. The next rule set with that id adopts it.
    mutating func entry(released id: String, removedAt time: Int64?) -> Int {
        if let known = entries.firstIndex(where: { $0.releasedID == id }) { return known }
        let index = add(ActionIdentity(id: id), seed: generation)
        entries[index].releasedID = id
        entries[index].removedAt = time
        return index
    }

    /// A removed entry for rows whose action is unknown. Only a named action adopts it.
    mutating func addUnknown(_ id: String, key: UInt64? = nil, removedAt time: Int64) -> Int {
        var action = ActionIdentity(id: id)
        if action.isInline { action.definition = 1 }
        let index = add(action, key: key, seed: UInt64(bitPattern: time))
        entries[index].removedAt = time
        return index
    }

    /// Forgets the oldest removed entries and names that no stored row needs.
    mutating func prune(hasRows: (Entry) -> Bool, exists: (StreamName) -> Bool) {
        let unused = entries.filter { $0.removedAt != nil && !hasRows($0) }.dropLast(Self.maxRemoved)
        let forgotten = Set(unused.map(\.key))
        entries.removeAll { forgotten.contains($0.key) }
        for index in entries.indices where entries[index].streams.count > Self.maxIdleStreams {
            let streams = entries[index].streams
            entries[index].streams =
                streams.dropLast(Self.maxIdleStreams).filter(exists) + streams.suffix(Self.maxIdleStreams)
        }
    }

    // MARK: The stored form

    func append(to buffer: OutputBuffer) {
        buffer.append(Self.format)
        for number in [clusterID, generation, installs] { buffer.append(littleEndian: number) }
        buffer.append(list: entries) { entry in
            buffer.append(littleEndian: entry.key)
            entry.action.append(to: buffer)
            buffer.append(littleEndian: entry.removedAt ?? -1)
            buffer.append(flag: entry.isContested)
            buffer.append(entry.isPaused.map { $0 ? 2 : 1 } ?? 0 as UInt8)
            for text in [entry.releasedID, entry.leases[0].holder, entry.leases[0].successor] {
                buffer.append(optional: text.map { Array($0.utf8) })
            }
            for number in [entry.releasedOrigin, entry.leases[0].epoch] { buffer.append(littleEndian: number) }
            buffer.append(list: entry.streams) { buffer.append(counted: $0.bytes) }
        }
        // The leases of further partitions follow, if there are any.
        for (index, entry) in entries.enumerated() {
            for lease in entry.leases.dropFirst() {
                for number in [UInt64(index), lease.epoch] { buffer.append(littleEndian: number) }
                for text in [lease.holder, lease.successor] { buffer.append(optional: text.map { Array($0.utf8) }) }
            }
        }
    }

    init?(_ input: inout StoredReader) {
        guard input.byte() == Self.format else { return nil }
        clusterID = input.integer()
        generation = input.integer()
        installs = input.integer()
        func text(_ input: inout StoredReader) -> String? {
            input.optional().map { String(decoding: $0, as: UTF8.self) }
        }
        entries = input.list { input in
            var entry = Entry(key: input.integer(), action: ActionIdentity(&input))
            let removedAt = input.integer(Int64.self)
            entry.removedAt = removedAt < 0 ? nil : removedAt
            entry.isContested = input.flag()
            let pause = input.byte()
            entry.isPaused = pause == 0 ? nil : pause == 2
            entry.releasedID = text(&input)
            entry.leases[0].holder = text(&input)
            entry.leases[0].successor = text(&input)
            entry.releasedOrigin = input.integer()
            entry.leases[0].epoch = input.integer()
            entry.streams = input.list { StreamName(Array($0.counted())[...]) }.compactMap { $0 }
            return entry
        }
        while !input.isAtEnd, !input.hasFailed {
            let index = input.integer(UInt64.self)
            guard index < entries.count else { return nil }
            let lease = Lease(epoch: input.integer(), holder: text(&input), successor: text(&input))
            entries[Int(index)].leases.append(lease)
        }
        if input.hasFailed { return nil }
    }
}

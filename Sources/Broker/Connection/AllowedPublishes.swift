/// What a client has been allowed to publish, by the number of the route that its topic has: the route cache has compared
/// the topic's bytes already, and a number is never used twice.
///
/// The newest entry lies in the connection, since most clients have one topic; a table of eight is made for the second.
/// Only what the authorization cache has said is kept here, and no longer than there. Confined to the connection's shard.
struct AllowedPublishes {
    private struct Entry {
        var route: UInt64 = 0
        var generation: UInt64 = 0
        /// Monotonic milliseconds.
        var until: Int64 = 0
        var flags: UInt8 = 0

        @inline(__always)
        func allows(_ route: UInt64, flags: UInt8, generation: UInt64, now: Int64) -> Bool {
            self.route == route && self.generation == generation && self.flags == flags && until > now
        }
    }

    private static let slots = 8
    private var older: UnsafeMutablePointer<Entry>?
    private var newest = Entry()

    /// - Parameters:
    ///   - generation: of the rules in force.
    ///   - now: monotonic milliseconds.
    @inline(__always)
    func contains(_ route: UInt64, flags: UInt8, generation: UInt64, now: Int64) -> Bool {
        if newest.allows(route, flags: flags, generation: generation, now: now) { return true }
        guard let older else { return false }
        return older[Self.slot(route)].allows(route, flags: flags, generation: generation, now: now)
    }

    mutating func insert(_ route: UInt64, flags: UInt8, generation: UInt64, until: Int64) {
        if newest.route != 0, newest.route != route {
            let older = older ?? Self.allocate()
            self.older = older
            older[Self.slot(newest.route)] = newest
        }
        newest = Entry(route: route, generation: generation, until: until, flags: flags)
    }

    @inline(__always)
    private static func slot(_ route: UInt64) -> Int { Int(truncatingIfNeeded: route) & (slots - 1) }

    private static func allocate() -> UnsafeMutablePointer<Entry> {
        let entries = UnsafeMutablePointer<Entry>.allocate(capacity: slots)
        entries.initialize(repeating: Entry(), count: slots)
        return entries
    }

    func deallocate() { older?.deallocate() }
}

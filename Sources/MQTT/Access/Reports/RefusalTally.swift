/// One refused connection or request. Texts that came from the peer are ``Swift/String/bounded``.
package struct Refusal: Codable, Sendable, Equatable {
    /// Milliseconds since 1970.
    package var at: Int64
    /// The address, with the port unless a PROXY header is at fault.
    package var peer: String
    package var clientid: String?
    package var username: String?
    package var topic: String?
    /// What the cause leaves open, such as the TLS library's error or the path that was asked for.
    package var detail: String?

    package init(at: Int64, peer: String, detail: String? = nil) {
        self.at = at
        self.peer = peer
        self.detail = detail
    }

    /// The client id, or else the address without the port.
    fileprivate var source: Substring {
        if let clientid { return clientid[...] }
        let colon = UInt8(ascii: ":")
        let hasPort = peer.utf8.first == UInt8(ascii: "[") || peer.utf8.count { $0 == colon } == 1
        return peer[..<(hasPort ? peer.utf8.lastIndex(of: colon) ?? peer.endIndex : peer.endIndex)]
    }
}

/// Counts refusals by cause, with the latest one of each of a cause's last few clients. So neither a frequent cause nor
/// a noisy client hides another. An empty tally is one word, and allocates nothing.
package struct RefusalTally: Sendable {
    package struct Entry: Sendable {
        package let cause: RefusalCause
        package fileprivate(set) var count = 0
        /// The newest first; at most ``RefusalTally/maxLatest``.
        package fileprivate(set) var latest: [Refusal] = []
    }

    package static let maxLatest = 5

    package private(set) var entries: [Entry] = []

    package init() {}

    package mutating func add(_ refusal: Refusal, _ cause: RefusalCause) {
        let index = entries.firstIndex { $0.cause == cause } ?? entries.count
        if index == entries.count { entries.append(Entry(cause: cause)) }
        let source = refusal.source
        entries[index].count += 1
        entries[index].latest.removeAll { $0.source == source }
        if entries[index].latest.count == Self.maxLatest { entries[index].latest.removeLast() }
        entries[index].latest.insert(refusal, at: 0)
    }

    package subscript(cause: RefusalCause) -> Entry? { entries.first { $0.cause == cause } }
}

/// What the links of a node have done since its start.
package struct MeshCounters: Sendable, Equatable {
    /// Incoming connections that came to nothing, by reason.
    package struct Refused: Sendable, Equatable {
        package var cookie = 0
        package var version = 0
        /// Too many were open; the oldest was ended.
        package var evicted = 0
        /// It proved the cookie, and may not come in: see ``MeshRefusal``.
        package var membership = 0
        package var oversized = 0
        package var garbage = 0
        package var timedOut = 0
        package var closed = 0
    }

    package var refused = Refused()
    package var handshakes = 0
    /// Links that came back within the failure time, and went on where they had stopped.
    package var linksResumed = 0
    /// Nodes given up since more waited for them than may.
    package var overflows = 0
    package var streamsOpened = 0
}

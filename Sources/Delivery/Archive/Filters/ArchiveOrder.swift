/// The direction in which a search lists rows.
package enum ArchiveOrder: String, Sendable, Codable, CaseIterable {
    case oldest, newest

    package func precedes(_ a: ArchivePosition, _ b: ArchivePosition) -> Bool { self == .oldest ? a < b : b < a }

    /// A number that rises as the search proceeds.
    func rank(_ time: Int64) -> Int64 { self == .oldest ? time : ~time }

    /// The rank at which the search reaches a period.
    func rank(from earliest: Int64, to latest: Int64) -> Int64 { rank(self == .oldest ? earliest : latest) }

    /// The position from which a search reads all rows of the millisecond that a position is in.
    package func start(ofMillisecondAt position: ArchivePosition) -> ArchivePosition {
        position.isBetweenMilliseconds ? position : boundary(before: rank(min(position.time, .max - 1)))
    }

    /// The position just before all rows of a rank, which must not be the first one.
    func boundary(before rank: Int64) -> ArchivePosition { ArchivePosition(time: self == .oldest ? rank : ~rank + 1) }
}

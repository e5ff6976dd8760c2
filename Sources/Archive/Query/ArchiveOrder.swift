/// The direction in which a search lists rows.
package enum ArchiveOrder: String, Sendable, Codable, CaseIterable {
    case oldest, newest

    func precedes(_ a: ArchivePosition, _ b: ArchivePosition) -> Bool { self == .oldest ? a < b : b < a }

    /// A number that rises as the search proceeds.
    func rank(_ time: Int64) -> Int64 { self == .oldest ? time : ~time }

    /// The rank at which the search reaches a period.
    func rank(from earliest: Int64, to latest: Int64) -> Int64 { rank(self == .oldest ? earliest : latest) }

    /// The position just before all rows of a rank, which must not be the first one.
    func boundary(before rank: Int64) -> ArchivePosition { ArchivePosition(time: self == .oldest ? rank : ~rank + 1) }
}

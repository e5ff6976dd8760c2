/// A time zone of the system, or a fixed offset.
package struct NamedTimeZone: Sendable, Equatable {
    package let name: String
    private let file: TimeZoneFile?
    private let fixedOffset: Int

    /// Nil unless it is an IANA name that the system knows, or an offset such as `+08:00`.
    package init?(_ name: String) {
        self.name = name
        let offset = Array(name.utf8).withUnsafeBytes(TimeZoneOffset.parse)
        fixedOffset = offset ?? 0
        file = offset == nil ? TimeZones().zone(named: name) : nil
        guard offset != nil || file != nil else { return nil }
    }

    /// Milliseconds ahead of UTC.
    /// - Parameter time: milliseconds since 1970.
    package func offset(at time: Int64) -> Int64 {
        Int64(file?.offset(at: Civil.floorDivide(Int(time), by: 1000)) ?? fixedOffset) * 1000
    }

    package static func == (left: Self, right: Self) -> Bool { left.name == right.name }
}

import ConfigSchema
import Testing

struct TimestampTests {
    @Test(
        arguments: [
            ("1970-01-01 00:00:01.5Z", 1_500_000_000), ("1970-01-01t00:00:60.z", 60_000_000_000),
            ("1970-01-01T00:00:00.1234567891Z", 123_456_789), ("1970-01-01T00:00:00-0130", 5_400_000_000_000),
            ("2024-02-29T08:00:00+08:00", 1_709_164_800_000_000_000),
        ] as [(String, Int64)])
    func `a time is read to the nanosecond`(text: String, expected: Int64) {
        #expect(Timestamp.nanoseconds(text) == expected)
    }

    @Test(arguments: [
        "2100-02-29T00:00:00Z", "2026-13-01T00:00:00Z", "2026-01-00T00:00:00Z", "2026-01-01T24:00:00Z",
        "2026-01-01T00:60:00Z", "2026-01-01T00:00:61Z", "2026/01/01T00:00:00Z", "2026-01-01T00:00:+1Z",
        "1969-12-31T23:59:59Z", "2200-01-01T00:00:00Z", "2026-01-01T00:00:00", "2026-01-01T00:00:00.",
        "2026-01-01T00:00:00+08", "2026-01-01T00:00:00Zx",
    ])
    func `an impossible or incomplete time is refused`(text: String) { #expect(Timestamp.nanoseconds(text) == nil) }

    @Test func `a time is written with milliseconds and its offset`() {
        #expect(Timestamp.rfc3339(milliseconds: 7, offset: -12_600) == "1969-12-31T20:30:00.007-03:30")
    }
}

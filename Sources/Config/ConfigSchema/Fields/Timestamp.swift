import Buffers

/// Writes and reads the times of RFC 3339.
package enum Timestamp {
    /// `2026-01-02T03:04:05.678+00:00`.
    /// - Parameter offset: seconds east of UTC.
    package static func rfc3339(milliseconds: Int64, offset: Int = 0) -> String {
        let time = UTCTime.text(milliseconds / 1000 + Int64(offset), format: "%04Y-%m-%dT%H:%M:%S")
        let minutes = abs(offset) / 60
        let zone = "\(offset < 0 ? "-" : "+")\((minutes / 60).zeroPadded(to: 2)):\((minutes % 60).zeroPadded(to: 2))"
        return "\(time).\((milliseconds % 1000).zeroPadded(to: 3))\(zone)"
    }

    /// Reads a time of the years 1970 to 2199, whose seconds may have a fraction. Returns nil for any other text.
    package static func nanoseconds(_ text: String) -> Int64? {
        var bytes = Array(text.utf8)
        guard bytes.count >= 20, "Tt ".utf8.contains(exchange(&bytes[10], with: UInt8(ascii: "T"))),
            let year = number(bytes[..<4]), (1970..<2200).contains(year), let month = number(bytes[5..<7]),
            let day = number(bytes[8..<10]), let hour = number(bytes[11..<13]), let minute = number(bytes[14..<16]),
            let second = number(bytes[17..<19]), second <= 60
        else { return nil }
        let start = UTCTime.seconds(year: Int32(year), month: Int32(month), day: Int32(day)) + hour * 3600 + minute * 60
        // Writing the time again checks the separators and the ranges.
        guard bytes.starts(with: UTCTime.text(start, format: "%Y-%m-%dT%H:%M:").utf8) else { return nil }
        let hasFraction = bytes[19] == UInt8(ascii: ".")
        let digits = hasFraction ? bytes[20...].prefix(while: isDigit) : bytes[19..<19]
        guard let offset = offset(bytes[digits.endIndex...]),
            let fraction = number((digits + "000000000".utf8).prefix(9))
        else { return nil }
        return (start + second - offset) * 1_000_000_000 + fraction
    }

    private static func offset(_ bytes: ArraySlice<UInt8>) -> Int64? {
        if bytes.elementsEqual("Z".utf8) || bytes.elementsEqual("z".utf8) { return 0 }
        let digits = bytes.dropFirst().filter { $0 != UInt8(ascii: ":") }
        guard let sign = bytes.first, "+-".utf8.contains(sign), digits.count == 4, let time = number(digits[...])
        else { return nil }
        return (sign == UInt8(ascii: "-") ? -1 : 1) * (time / 100 * 3600 + time % 100 * 60)
    }

    private static func number(_ digits: ArraySlice<UInt8>) -> Int64? {
        digits.allSatisfy(isDigit) ? Int64(String(decoding: digits, as: UTF8.self)) : nil
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
}

/// Writes text as a field of an exported CSV file.
package enum CSVField {
    /// An apostrophe keeps a spreadsheet from running text as a formula, and from rounding an id or dropping its zeros.
    package static func quoted(_ text: String) -> String {
        let isFormula = text.unicodeScalars.first { $0 != " " }.map("=+-@\t\r\n＝＋－＠".unicodeScalars.contains) ?? false
        let isNumber =
            Double(text) != nil
            && (text.utf8.count > 15 || text.hasPrefix("0") && !text.hasPrefix("0.") && text != "0"
                || text.contains { $0 == "e" || $0 == "E" })
        let quote = UInt8(ascii: "\"")
        var bytes = isFormula || isNumber ? [quote, UInt8(ascii: "'")] : [quote]
        bytes.reserveCapacity(text.utf8.count + 8)
        for byte in text.utf8 {
            bytes.append(byte)
            if byte == quote { bytes.append(quote) }
        }
        bytes.append(quote)
        return String(decoding: bytes, as: UTF8.self)
    }
}

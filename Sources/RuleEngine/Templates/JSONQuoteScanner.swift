/// Tracks whether JSON text that is read in pieces is inside a string.
package struct JSONQuoteScanner {
    package private(set) var isInString = false
    private var isEscaped = false

    package init() {}

    package mutating func read(_ bytes: ArraySlice<UInt8>) {
        for byte in bytes {
            if isEscaped {
                isEscaped = false
            } else if byte == UInt8(ascii: "\\"), isInString {
                isEscaped = true
            } else if byte == UInt8(ascii: "\"") {
                isInString.toggle()
            }
        }
    }
}

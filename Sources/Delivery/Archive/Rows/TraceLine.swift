import Buffers

/// One line of a trace file, read in place. It begins like a row, and only that part is read here.
struct TraceLine {
    let line: Bytes
    let timestamp: Int64
    let id: Bytes

    init?(_ line: Bytes) {
        var scanner = LineScanner(line)
        self.line = line
        timestamp = Int64(scanner.number(after: #"{"timestamp":"#))
        id = scanner.text(after: #","id":""#)
        guard scanner.isValid, line.last == UInt8(ascii: "}") else { return nil }
    }
}

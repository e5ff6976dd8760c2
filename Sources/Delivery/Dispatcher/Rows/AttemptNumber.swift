package import Buffers

/// `${meta.attempt}` in a request. A row is rendered once for all its attempts, with a mark that each request replaces.
/// Confined to one thread.
package final class AttemptNumber {
    /// 18 digits that no value has by chance. Each process has its own.
    package static let mark = Int.random(in: 100_000_000_000_000_000...999_999_999_999_999_999)
    private static let digits = Array(String(mark).utf8)

    private let output = OutputBuffer()

    package init() {}

    /// - Returns: the text with the number in place of each mark, valid until the next call.
    package func put(_ attempt: Int, into text: Bytes) -> Bytes {
        output.removeAll()
        var done = 0
        while let place = place(in: text, from: done) {
            output.append(Bytes(rebasing: text[done..<place]))
            output.append(decimal: attempt)
            done = place + Self.digits.count
        }
        guard done > 0 else { return text }
        output.append(Bytes(rebasing: text[done...]))
        return output.bytes
    }

    /// Replaces another process's mark with this one's, from an offset on.
    static func renew(_ other: Int, in buffer: OutputBuffer, from offset: Int) {
        guard other != Self.mark else { return }
        let mark = Array(String(other).utf8)
        guard mark.count == digits.count else { return }
        var done = offset
        while let place = place(of: mark, in: buffer.bytes, from: done) {
            (buffer.start + buffer.head + place).copyMemory(from: digits, byteCount: digits.count)
            done = place + digits.count
        }
    }

    private func place(in text: Bytes, from start: Int) -> Int? { Self.place(of: Self.digits, in: text, from: start) }

    private static func place(of mark: [UInt8], in text: Bytes, from start: Int) -> Int? {
        var position = start
        while position + mark.count <= text.count {
            if text[position] == mark[0], text[position..<position + mark.count].elementsEqual(mark) {
                return position
            }
            position += 1
        }
        return nil
    }
}

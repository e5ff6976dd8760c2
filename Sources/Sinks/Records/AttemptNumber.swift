internal import Buffers

/// `${meta.attempt}` in a request. A record is rendered once, for all of its attempts: it then holds a number that stands
/// for that of the attempt, and each request puts its own in the place.
///
/// Confined to the webhook loop's thread.
final class AttemptNumber {
    /// 18 digits that no value has by chance, other ones in each process.
    static let mark = Int.random(in: 100_000_000_000_000_000...999_999_999_999_999_999)
    static let digits = Array(String(mark).utf8)

    private let output = OutputBuffer()

    /// - Returns: the text with the number in place of each mark, valid until the next call; itself where it has none.
    func put(_ attempt: Int, into text: Bytes) -> Bytes {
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

    /// Puts this process's mark in the place of another one's, in what stands in a buffer from an offset on.
    static func renew(_ mark: [UInt8], in buffer: OutputBuffer, from offset: Int) {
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

package import Buffers
import CCurl
import Glibc

/// The header lines of a request, in reusable memory.
package final class HeaderLines {
    /// `Name: value`, or `Name;` for an empty value, each followed by NUL.
    private let text = OutputBuffer()
    private var nodes = UnsafeMutableBufferPointer<curl_slist>.allocate(capacity: 16)

    package init() {}

    deinit { nodes.deallocate() }

    package var byteCount: Int { text.count }

    /// The lines, each followed by NUL. Valid until the next change.
    package var bytes: Bytes { text.bytes }

    package func removeAll() { text.removeAll() }

    /// - Parameter lines: each followed by NUL.
    package func append(lines: Bytes) { text.append(lines) }

    /// Appends the lines whose names are not present yet.
    package func appendMissing(lines: Bytes) {
        Self.forEachLine(in: lines) { line in
            guard value(of: Self.name(of: line)) == nil else { return }
            text.append(line)
            text.append(UInt8(0))
        }
    }

    /// Appends a header unless one of that name is present.
    /// - Parameter value: appends the value, which must not be empty or hold a control character.
    package func appendMissing(_ name: StaticString, value write: (OutputBuffer) -> Void) {
        guard value(of: name) == nil else { return }
        text.append(name)
        text.append(": ")
        write(text)
        text.append(UInt8(0))
    }

    /// Valid until the next change.
    package func value(of name: StaticString) -> Bytes? {
        value(of: Bytes(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }

    package var fields: [(name: String, value: String)] {
        var fields: [(name: String, value: String)] = []
        Self.forEachLine(in: text.bytes) { line in
            fields.append(
                (
                    String(decoding: Self.name(of: line), as: UTF8.self),
                    String(decoding: Self.value(in: line), as: UTF8.self)
                ))
        }
        return fields
    }

    /// The lines as libcurl's list, valid until the next change.
    /// - Parameter suppressesExpect: ends it with `Expect:`, which stops libcurl from waiting for `100 Continue` before a
    ///   large body.
    func list(suppressesExpect: Bool) -> UnsafeMutablePointer<curl_slist>? {
        var count = 1
        Self.forEachLine(in: text.bytes) { _ in count += 1 }
        if count > nodes.count {
            nodes.deallocate()
            nodes = .allocate(capacity: 2 * count)
        }
        guard var node = nodes.baseAddress else { return nil }
        func characters(_ start: UnsafeRawPointer?) -> UnsafeMutablePointer<CChar>? {
            UnsafeMutableRawPointer(mutating: start)?.assumingMemoryBound(to: CChar.self)
        }
        Self.forEachLine(in: text.bytes) { line in
            node.initialize(to: curl_slist(data: characters(line.baseAddress), next: node + 1))
            node += 1
        }
        guard suppressesExpect else {
            if count > 1 { node[-1].next = nil }
            return count > 1 ? nodes.baseAddress : nil
        }
        node.initialize(to: curl_slist(data: characters(("Expect:" as StaticString).utf8Start), next: nil))
        return nodes.baseAddress
    }

    private func value(of name: Bytes) -> Bytes? {
        guard let wanted = name.baseAddress?.assumingMemoryBound(to: CChar.self) else { return nil }
        var found: Bytes?
        Self.forEachLine(in: text.bytes) { line in
            guard line.count > name.count, Self.endsName(line[name.count]),
                let start = line.baseAddress?.assumingMemoryBound(to: CChar.self),
                strncasecmp(start, wanted, name.count) == 0
            else { return }
            found = Self.value(in: line)
        }
        return found
    }

    private static func endsName(_ byte: UInt8) -> Bool { byte == UInt8(ascii: ":") || byte == UInt8(ascii: ";") }

    private static func name(of line: Bytes) -> Bytes { Bytes(rebasing: line.prefix { !endsName($0) }) }

    private static func value(in line: Bytes) -> Bytes { Bytes(rebasing: line.dropFirst(name(of: line).count + 2)) }

    @inline(__always)
    private static func forEachLine(in lines: Bytes, _ body: (Bytes) -> Void) {
        guard var cursor = lines.baseAddress else { return }
        let end = cursor + lines.count
        while cursor < end {
            let length = strnlen(cursor.assumingMemoryBound(to: CChar.self), end - cursor)
            body(Bytes(start: cursor, count: length))
            cursor += length + 1
        }
    }
}

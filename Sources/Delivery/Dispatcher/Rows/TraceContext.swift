package import Buffers
import MQTTCodec
package import RowQueue

/// A message's user properties `traceparent` and `tracestate`, which sinks forward as headers. Both are printable ASCII,
/// so neither can end a header line. The bytes are borrowed. [W3C Trace Context]
package struct TraceContext {
    package let parent: Bytes
    /// That of a queued row; empty if it has none. A message's is made by ``appendState(to:)``.
    package let state: Bytes
    /// Those of a message, encoded.
    private var properties = Bytes(start: nil, count: 0)

    static let minParentBytes = 55
    private static let maxBytes = 512
    private static let maxEntries = 32
    private static let longEntryBytes = 128

    /// Nil unless `parent` is valid.
    package init?(parent: Bytes, state: Bytes?) {
        guard Self.isParent(parent) else { return nil }
        self.parent = parent
        self.state = state.flatMap { Self.isState($0) ? $0 : nil } ?? Bytes(start: nil, count: 0)
    }

    /// Nil also for a message with several `traceparent`s.
    /// - Parameter properties: of a PUBLISH, encoded.
    @inline(never)
    package init?(properties: Bytes) {
        var parent: Bytes?
        var parentCount = 0
        Self.forEachValue(of: "traceparent", in: properties) {
            parent = $0
            parentCount += 1
        }
        guard let parent, parentCount == 1 else { return nil }
        self.init(parent: parent, state: nil)
        self.properties = properties
    }

    /// That of a queued row's message.
    package init?(of frame: RowFrame) {
        guard let context = RowOrigin.traceContext(of: frame) else { return nil }
        self = context
    }

    package var byteCount: Int { parent.count + state.count }

    /// Joins the message's lists. One that is too long loses its long entries, and then its last ones. [W3C Trace Context §3.3]
    package func appendState(to output: OutputBuffer) {
        guard !properties.isEmpty else { return output.append(state) }
        var length = -1
        forEachEntry { length += 1 + $0.count }
        let dropsLongEntries = length > Self.maxBytes
        length = -1
        forEachEntry { entry in
            if dropsLongEntries, entry.count > Self.longEntryBytes { return }
            length += 1 + entry.count
            guard length <= Self.maxBytes else { return }
            if length > entry.count { output.append(UInt8(ascii: ",")) }
            output.append(entry)
        }
    }

    /// Skips invalid entries, and those beyond the limit.
    private func forEachEntry(_ body: (Bytes) -> Void) {
        var count = 0
        Self.forEachValue(of: "tracestate", in: properties) { list in
            var rest = list[...]
            while !rest.isEmpty, count < Self.maxEntries {
                var entry = rest.prefix { $0 != UInt8(ascii: ",") }
                rest = rest.dropFirst(entry.count + 1)
                while entry.first == 0x20 || entry.first == 0x09 { entry = entry.dropFirst() }
                while entry.last == 0x20 || entry.last == 0x09 { entry = entry.dropLast() }
                guard Self.isState(Bytes(rebasing: entry)) else { continue }
                count += 1
                body(Bytes(rebasing: entry))
            }
        }
    }

    private static func forEachValue(of name: StaticString, in properties: Bytes, _ body: (Bytes) -> Void) {
        PublishView.forEach(properties) { identifier, bytes in
            guard identifier == PropertyIdentifier.userProperty.rawValue else { return }
            let nameEnd = 3 + Int(bytes[1]) << 8 + Int(bytes[2])
            if isName(Bytes(rebasing: bytes[3..<nameEnd]), name) { body(Bytes(rebasing: bytes[(nameEnd + 2)...])) }
        }
    }

    /// Ignores the letter case.
    package static func isName(_ name: Bytes, _ lowercased: StaticString) -> Bool {
        name.count == lowercased.utf8CodeUnitCount
            && name.indices.allSatisfy { name[$0] | 0x20 == lowercased.utf8Start[$0] }
    }

    /// `version-traceid-parentid-flags` in lowercase hex. A later version may have more fields. [W3C Trace Context §3.2]
    package static func isParent(_ text: Bytes) -> Bool {
        guard (minParentBytes...maxBytes).contains(text.count), !text.starts(with: "ff".utf8) else { return false }
        let dash = UInt8(ascii: "-")
        let isWellFormed = text.indices.allSatisfy { index in
            switch index {
            case 2, 35, 52, 55: text[index] == dash
            case ..<55: (0x30...0x39).contains(text[index]) || (0x61...0x66).contains(text[index])
            default: (0x21...0x7E).contains(text[index])
            }
        }
        return isWellFormed && (text.count == 55 || !text.starts(with: "00".utf8))
            && text[3..<35].contains { $0 != 0x30 } && text[36..<52].contains { $0 != 0x30 }
    }

    package static func isState(_ text: Bytes) -> Bool {
        text.count <= maxBytes && text.contains(UInt8(ascii: "=")) && text.allSatisfy { (0x20...0x7E).contains($0) }
    }
}

package import Buffers
package import RowQueue
import RuleEngine

extension PackedRow {
    /// Appends the bytes with the line in place of a packed row that they begin with.
    package static func appendUnpacked(_ bytes: Bytes, to output: OutputBuffer) {
        guard let (row, rest) = unpack(bytes) else { return output.append(bytes) }
        row.appendLine(to: output)
        output.append(rest)
    }

    /// Every line has the same keys with the same types and no null, because DuckDB and Polars guess the schema from the
    /// first rows.
    /// - Returns: the keys, which are valid until the output changes.
    @discardableResult
    func appendLine(to output: OutputBuffer) -> RowKeys {
        /// - Returns: where the text is, without its quotes.
        @inline(__always)
        @discardableResult
        func append(_ key: StaticString, _ text: Bytes) -> Range<Int> {
            output.append(key)
            let start = output.count
            if text.isEmpty { output.append("\"\"" as StaticString) } else { _ = JSON.appendString(text, to: output) }
            return start + 1..<output.count - 1
        }
        output.append(#"{"timestamp":"# as StaticString)
        output.append(decimal: Int(timestamp))
        var idText = 0..<0
        switch id {
        case .text(let text): idText = append(#","id":"#, text)
        case .number(let high, let low):
            output.append(#","id":""# as StaticString)
            if Int64(exactly: high) != timestamp { idText = output.count..<output.count + 32 }
            Self.appendHex(high, to: output)
            Self.appendHex(low, to: output)
            output.append(UInt8(ascii: "\""))
        }
        let event = append(#","event":"#, event)
        let clientID = append(#","clientid":"#, clientID)
        append(#","username":"#, username)
        append(#","peerhost":"#, peerHost)
        let topic = append(#","topic":"#, topic)
        output.append(#","qos":"# as StaticString)
        output.append(decimal: qos)
        if isRetained {
            output.append(#","retain":true"# as StaticString)
        } else {
            output.append(#","retain":false"# as StaticString)
        }
        if PayloadEncoding.isUTF8(payload) {
            append(#","payload":"#, payload)
            output.append(#","payload_encoding":"utf8""# as StaticString)
        } else {
            output.append(#","payload":""# as StaticString)
            Base64.append(payload, to: output)
            output.append(#"","payload_encoding":"base64""# as StaticString)
        }
        let reason = append(#","reason":"#, reason)
        append(#","detail":"#, detail)
        output.append("}\n" as StaticString)
        let bytes = output.bytes
        return RowKeys(
            timestamp: timestamp, id: Bytes(rebasing: bytes[idText]), event: Bytes(rebasing: bytes[event]),
            clientID: Bytes(rebasing: bytes[clientID]), topic: Bytes(rebasing: bytes[topic]),
            reason: Bytes(rebasing: bytes[reason]), payloadSize: payload.count)
    }

    @inline(__always)
    private static func appendHex(_ number: UInt64, to output: OutputBuffer) {
        output.reserve(16)
        HexText.store(number, at: output.writePointer)
        output.advance(16)
    }
}

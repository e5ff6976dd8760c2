import Buffers

/// Why a payload is invalid, or why a value cannot be encoded. It never quotes the payload, which may hold secrets.
package struct PayloadFault: Error, Equatable, Sendable, CustomStringConvertible {
    /// One sentence without a full stop.
    package var reason: String
    /// The failing member as SQL writes it after `payload.`, such as `items[2].sku`; empty for the whole payload.
    package var path: String
    /// In bytes from the payload's start; nil for a well-formed payload that breaks its schema.
    package var offset: Int?

    package init(_ reason: String, path: String = "", offset: Int? = nil) {
        self.reason = reason
        self.path = path
        self.offset = offset
    }

    /// The fault that an error of a decoder or validator stands for.
    package init(_ error: EvaluationError) {
        switch error {
        case .decodePayload(let fault), .encodePayload(let fault): self = fault
        case .decodeJSON(let offset): self.init("the payload is not JSON", offset: offset)
        default: self.init(error.explanation)
        }
    }

    package var description: String {
        (path.isEmpty ? "" : "\(path): ") + reason + (offset.map { ", at byte \($0)" } ?? "")
    }

    /// The same fault, seen from the object that has the failing value as a member.
    func under(key: Bytes) -> PayloadFault {
        let name =
            key.count > 64 ? String(decoding: key[..<64], as: UTF8.self) + "…" : String(decoding: key, as: UTF8.self)
        return prefixed(name)
    }

    /// The same fault, seen from the array that has the failing value at this position, counted from 0.
    func under(position: Int) -> PayloadFault { prefixed("[\(position + 1)]") }

    /// The steps nearest to the failing value are kept when a path gets too long to read.
    private func prefixed(_ step: String) -> PayloadFault {
        var fault = self
        if path.utf8.count > 256 {
            if !path.hasPrefix("…") { fault.path = "…" + path }
        } else {
            fault.path = step + (path.isEmpty || path.hasPrefix("[") ? "" : ".") + path
        }
        return fault
    }
}

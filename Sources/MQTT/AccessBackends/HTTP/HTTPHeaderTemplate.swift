import Access

/// The headers of a request to an HTTP service, with placeholders in names and values.
///
/// Headers have no escaping, so a value that would not arrive unchanged is not sent at all.
struct HTTPHeaderTemplate: Sendable {
    private let headers: [(name: AccessTemplate, value: AccessTemplate)]

    /// Bytes of one header.
    private static let maxLength = 64 * 1024
    /// These headers select the server or frame the request, so no client may influence them.
    private static let reserved = ["host", "content-length", "content-type", "transfer-encoding"]

    /// Adds `Accept: application/json` unless that header is configured. Of names that differ only in case, the last
    /// one is sent.
    init(_ configured: [(name: String, value: String)], allowed: Set<AccessTemplate.Placeholder>)
        throws(AccessRuleError)
    {
        var names: Set<String> = []
        var unique = Array(configured.reversed().filter { names.insert($0.name.lowercased()).inserted }.reversed())
        if !names.contains("accept") { unique.append((name: "Accept", value: "application/json")) }
        var headers: [(name: AccessTemplate, value: AccessTemplate)] = []
        for (name, value) in unique {
            let allowed = Self.reserved.contains(name.lowercased()) ? [] : allowed
            do throws(AccessRuleError) { headers.append(try Self.header(name, value, allowed)) } catch {
                throw AccessRuleError("the header \(name): \(error)")
            }
        }
        self.headers = headers
    }

    private static func header(
        _ name: String, _ value: String, _ allowed: Set<AccessTemplate.Placeholder>
    ) throws(AccessRuleError) -> (name: AccessTemplate, value: AccessTemplate) {
        guard !allowed.isEmpty || !(name + value).contains("${") else {
            throw AccessRuleError("placeholders are not allowed")
        }
        let name = try AccessTemplate(name, allowed: allowed)
        let value = try AccessTemplate(String(value.trimmingWhitespace), allowed: allowed)
        let sample: (AccessTemplate.Placeholder) -> [UInt8]? = { _ in "x".bytes }
        guard name.beginsWithText, isName(name.render(sample)) else {
            throw AccessRuleError("a name must have only letters, digits and hyphens, and not begin with a placeholder")
        }
        guard isValue(value.render(sample)) else { throw AccessRuleError("a value must be one line") }
        return (name, value)
    }

    /// - Returns: the header lines, or nil if one of the client's values does not fit into a header.
    func render(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [String]? {
        func isIntact(_ placeholder: AccessTemplate.Placeholder) -> Bool {
            // Servers trim values, and would take the user `admin ` for `admin`.
            let bytes = value(placeholder) ?? []
            return !(bytes.prefix(1) + bytes.suffix(1)).contains { " \t".utf8.contains($0) }
        }
        var lines: [String] = []
        for header in headers {
            let (name, text) = (header.name.render(value), header.value.render(value))
            guard Self.isName(name), Self.isValue(text), name.count + text.count <= Self.maxLength,
                header.value.placeholders.allSatisfy(isIntact),
                // libcurl drops `name:`, and sends `name;` as an empty header.
                let line = String(validating: name + (text.isEmpty ? ";".bytes : ": ".bytes + text), as: UTF8.self)
            else { return nil }
            lines.append(line)
        }
        return lines
    }

    /// [RFC 9110 §5.1]
    private static func isName(_ bytes: [UInt8]) -> Bool {
        !bytes.isEmpty && bytes.allSatisfy { (0x21...0x7E).contains($0) && !"\"(),/:;<=>?@[\\]{}".utf8.contains($0) }
    }

    /// [RFC 9110 §5.5]
    private static func isValue(_ bytes: [UInt8]) -> Bool {
        bytes.allSatisfy { $0 >= 0x20 && $0 != 0x7F || $0 == UInt8(ascii: "\t") }
    }
}

import Access
import Buffers
import JSONTree

/// Builds the request to an HTTP service from what it is to know. Values are encoded for where they stand: in the URL, in
/// JSON or in a form.
struct HTTPRequestTemplate: Sendable {
    private let method: HTTPAccessSettings.Method
    /// Scheme and authority: constant, so that no value chooses the host.
    private let origin: String
    private let path: AccessTemplate
    private let fields: [(name: String, value: AccessTemplate)]
    private let headers: HTTPHeaderTemplate
    private let isForm: Bool

    init(_ settings: HTTPAccessSettings, allowed: Set<AccessTemplate.Placeholder>) throws(AccessRuleError) {
        method = settings.method
        let url = settings.url
        guard url.hasPrefix("http://") || url.hasPrefix("https://"), let slashes = url.firstRange(of: "://") else {
            throw AccessRuleError("the URL must begin with http:// or https://")
        }
        let end = url[slashes.upperBound...].firstIndex { $0 == "/" || $0 == "?" } ?? url.endIndex
        origin = String(url[..<end])
        guard end > slashes.upperBound, !origin.contains("${"), !origin.contains("@") else {
            throw AccessRuleError("the URL needs a host without placeholders and without a user name")
        }
        path = try AccessTemplate(String(url[end...]), allowed: allowed)
        var fields: [(name: String, value: AccessTemplate)] = []
        for (name, value) in settings.body { fields.append((name, try AccessTemplate(value, allowed: allowed))) }
        self.fields = fields
        let type = settings.headers.last { $0.name.lowercased() == "content-type" }?.value ?? ""
        isForm = FormEncoding.isForm(type)
        var headers = settings.headers.filter { $0.name.lowercased() != "content-type" }
        if method == .post { headers.append(("Content-Type", isForm ? FormEncoding.contentType : "application/json")) }
        self.headers = try HTTPHeaderTemplate(headers, allowed: allowed)
    }

    /// - Parameter value: a placeholder's value; nil where the client has none, which is an empty text then.
    /// - Returns: nil when a value would lead to another path of the service (a client named `..`), when it would not arrive
    ///   unchanged in a header or in JSON, and when the body is too long: control characters take six bytes each in JSON.
    func render(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> HTTPRequestQueue.Request? {
        let path = path.render { value($0).map(PercentEncoding.encode(bytes:)) }
        guard !Self.leadsElsewhere(path), let headers = headers.render(value) else { return nil }
        var url = origin + String(decoding: path, as: UTF8.self)
        guard method == .post else {
            if !fields.isEmpty { url += (url.contains("?") ? "&" : "?") + String(decoding: form(value), as: UTF8.self) }
            return HTTPRequestQueue.Request(url: url, body: nil, headers: headers)
        }
        guard let body = isForm ? form(value) : json(value), body.count <= HTTPRequestQueue.maxBodyBytes else {
            return nil
        }
        return HTTPRequestQueue.Request(url: url, body: body, headers: headers)
    }

    private func form(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [UInt8] {
        let pairs = fields.map { field in
            PercentEncoding.encode(bytes: field.name.bytes) + "=".bytes
                + PercentEncoding.encode(bytes: field.value.render(value))
        }
        return Array(pairs.joined(separator: "&".bytes))
    }

    /// Nil for a password that is not UTF-8: replacing its bytes with U+FFFD would make different passwords equal.
    private func json(_ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> [UInt8]? {
        var members: [String: JSONValue] = [:]
        for field in fields {
            guard let text = String(validating: field.value.render(value), as: UTF8.self) else { return nil }
            members[field.name] = .string(text)
        }
        return JSONValue.object(members).encoded()
    }

    /// Whether a server may take the path for another one: `.` and `..` are resolved, by some after they have decoded `%2F`.
    private static func leadsElsewhere(_ path: [UInt8]) -> Bool {
        let text = String(decoding: path.prefix { $0 != UInt8(ascii: "?") }, as: UTF8.self)
        let decoded = text.replacing("%2F", with: "/").replacing("%5C", with: "/")
        return decoded.utf8.split(separator: UInt8(ascii: "/")).contains {
            $0.elementsEqual(".".utf8) || $0.elementsEqual("..".utf8)
        }
    }
}

extension ChainKind {
    /// Whether an HTTP entry of this chain takes the placeholder, such as `clientid`.
    package func takes(placeholder name: String) -> Bool {
        (try? AccessTemplate(
            "${\(name)}", allowed: self == .authentication ? AccessTemplate.credentials : AccessTemplate.request))
            != nil
    }
}

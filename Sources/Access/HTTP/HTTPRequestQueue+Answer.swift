import JSONTree

extension HTTPRequestQueue.Answer {
    /// The body of an authenticator's or authorizer's answer: JSON, or a form if the content type says so.
    var fields: JSONValue? {
        if let json = JSONValue(body) { return json }
        guard contentType.map(FormEncoding.isForm) ?? false, let fields = FormEncoding.fields(body) else { return nil }
        return .object(fields.mapValues { text in Int(text).map { .integer($0) } ?? .string(text) })
    }
}

import Access
import JSONTree

extension HTTPRequestQueue.Answer {
    enum Verdict: String { case allow, deny, ignore }

    /// A `result` that is no ``Verdict``.
    struct UnknownResult: Error, CustomStringConvertible {
        var description: String { "the \"result\" of its response is not allow, deny or ignore" }
    }

    /// What an authenticator's or authorizer's answer says, and its fields. No error quotes the body, which may echo a password.
    func verdict() throws -> (verdict: Verdict, fields: JSONValue) {
        if status == 204 { return (.allow, [:]) }
        if status == 401 || status == 403 { return (.deny, [:]) }
        guard status == 200 else { throw AccessFailure("it answered with HTTP \(status)") }
        guard let fields else { throw AccessFailure("its response is neither JSON nor a form") }
        guard let result = fields["result"]?.string else {
            throw AccessFailure("its response has no \"result\" of allow, deny or ignore")
        }
        guard let verdict = Verdict(rawValue: result) else { throw UnknownResult() }
        return (verdict, fields)
    }

    /// The body: JSON, or a form if the content type says so.
    private var fields: JSONValue? {
        if let json = JSONValue(body) { return json }
        guard contentType.map(FormEncoding.isForm) ?? false, let fields = FormEncoding.fields(body) else { return nil }
        return .object(fields.mapValues { text in Int(text).map { .integer($0) } ?? .string(text) })
    }
}

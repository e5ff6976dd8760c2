import Access
import Control
import JSONTree

/// What a route's handler gets. Confined to the worker that runs it.
final class APIRequest {
    let plane: ControlPlane
    let head: RequestHead
    let body: [UInt8]
    let credential: Credential
    private let pathValues: [String: String]
    private var missing: Set<String> = []
    /// About the access rules that the request has stored.
    var warnings: [IdentityWarning] = []
    /// See ``AccessOperations/RulesChanged/note``.
    var note: String?

    init(plane: ControlPlane, head: RequestHead, pathValues: [String: String], body: [UInt8], credential: Credential) {
        self.plane = plane
        self.head = head
        self.pathValues = pathValues
        self.body = body
        self.credential = credential
    }

    var caller: Caller { credential.caller }

    /// The nodes that have not answered this request; nil if all have.
    var missingNodes: [String]? { missing.isEmpty ? nil : missing.sorted() }

    // MARK: Input

    /// A parameter of the path.
    subscript(name: String) -> String {
        guard let value = pathValues[name] else { preconditionFailure("The route's path has no {\(name)}.") }
        return value
    }

    /// The node that the path or the query names.
    var node: String? { pathValues["node"] ?? string("node") }

    func decode<Body: Decodable>(_ type: Body.Type) throws(ControlError) -> Body {
        do throws(ControlError) { return try ControlJSON.decode(type, from: body) } catch {
            guard let value = JSONValue(body), case let converted = LooseJSON.converted(value), converted != value
            else { throw error }
            return try ControlJSON.decode(type, from: converted.encoded())
        }
    }

    /// So that a misspelt filter does not select everything.
    /// - Parameter object: a member of the body; nil for the body itself.
    func rejectMembers(of object: String? = nil, except known: [String]) throws(ControlError) {
        let value = JSONValue(body).flatMap { body in object.map { body[$0] } ?? body }
        guard let unknown = value?.members?.keys.first(where: { !known.contains($0) }) else { return }
        throw ControlError(
            .rejected, "there is no member \"\(unknown)\"; the members are \(known.joined(separator: ", "))")
    }

    func string(_ name: String) -> String? { strings(name)?.last }

    /// The values of a parameter that may be repeated. An empty `like_…` counts as absent, since search forms send it.
    func strings(_ name: String) -> [String]? {
        let values = head.query.filter { $0.name == name && !($0.value.isEmpty && name.hasPrefix("like_")) }.map(
            \.value)
        return values.isEmpty ? nil : values
    }

    func integer(_ name: String, in range: ClosedRange<Int>) throws(ControlError) -> Int? {
        try value(name, "a number from \(range.lowerBound) to \(range.upperBound)") {
            Int($0).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    func boolean(_ name: String) throws(ControlError) -> Bool? {
        try value(name, "true or false") { Bool($0.lowercased()) }
    }

    /// A parameter of the path or the query.
    func value<Value>(_ name: String, _ expectation: String, _ parse: (String) -> Value?) throws(ControlError) -> Value?
    {
        guard let text = pathValues[name] ?? string(name) else { return nil }
        guard let value = parse(text) else {
            throw ControlError(.invalid, "\(name) must be \(expectation), not \"\(text)\"")
        }
        return value
    }

    // MARK: Operations

    @discardableResult
    func run<Request, Response>(_ operation: ControlOperation<Request, Response>, _ request: Request)
        throws(ControlError) -> Response
    {
        try plane.run(operation, request, as: caller)
    }

    /// Runs on the node that the request names, or else on all.
    func gather<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, on name: String? = nil
    ) throws(ControlError) -> [Gathered<Response>.Answer] {
        let node = name ?? node
        if let node, !plane.members.contains(node) { throw ControlError(.notFound, "there is no node \"\(node)\"") }
        let gathered = try plane.gather(operation, request, as: caller, on: node.map { [$0] }).requiringAnswer()
        missing.formUnion(gathered.missingNodes)
        return gathered.answers
    }

    /// Runs a change on the node that the request names, or else on all.
    /// - Throws: if a node has not made it.
    @discardableResult
    func broadcast<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request
    ) throws(ControlError) -> [Gathered<Response>.Answer] {
        let answers = try gather(operation, request)
        guard let missingNodes else { return answers }
        throw ControlError(
            .unavailable,
            "succeeded on \(answers.map(\.node).joined(separator: ", ")), but not on \(missingNodes.joined(separator: ", "))",
            details: ["missing_nodes": .array(missingNodes.map(JSONValue.string))])
    }

    /// Looks up an id's verdict. It covers all nodes, whichever node the request names.
    func health(of kind: HealthQuery.Kind, id: String? = nil) throws(ControlError) -> (String) -> Health {
        let verdicts = try run(HealthOperations.verdicts, HealthQuery(kind, id: id)).byID(kind)
        return { verdicts[$0] ?? .notReported }
    }

    /// The state by which a list is filtered.
    func healthFilter() throws(ControlError) -> Health.State? {
        try value("health", "one of " + Health.State.allCases.map(\.rawValue).joined(separator: ", ")) {
            Health.State(rawValue: $0)
        }
    }

    func noteMissing(_ nodes: [String]) { missing.formUnion(nodes) }
}

extension JSONValue {
    /// The JSON form of a record, for responses that add to it.
    init(record: some Encodable) throws(ControlError) {
        guard let value = JSONValue(try ControlJSON.encode(record)) else {
            throw ControlError(.rejected, "the result is nested too deeply")
        }
        self = value
    }

    func adding(_ more: [String: JSONValue]) -> JSONValue { .object((members ?? [:]).merging(more) { $1 }) }

    func removing(_ keys: [String]) -> JSONValue {
        members.map { .object($0.filter { !keys.contains($0.key) }) } ?? self
    }
}

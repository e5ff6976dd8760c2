import Access
import Control
import FoundationEssentials

/// Finds a request's route, and checks the caller before the body is read.
struct APIRouter: Sendable {
    private struct Entry {
        let segments: [String]
        let parameterCount: Int
        let route: Route

        init(_ route: Route) {
            segments = route.path.split(separator: "/").map(String.init)
            parameterCount = segments.count { $0.hasPrefix("{") }
            self.route = route
        }
    }

    private let plane: ControlPlane
    private let isLocal: Bool
    private let prometheusNeedsKey: Bool
    /// By their ``resource(of:)``. Fixed segments come before parameters.
    private let entries: [String: [Entry]]

    /// - Parameter isLocal: for the admin socket, where everybody is an administrator.
    init(_ plane: ControlPlane, isLocal: Bool, prometheusNeedsKey: Bool) {
        self.plane = plane
        self.isLocal = isLocal
        self.prometheusNeedsKey = prometheusNeedsKey
        let routes =
            RouteTable.groups.flatMap(\.routes).filter { isLocal || $0.permission != .local } + [OpenAPIDocument.route]
        let all = routes.map(Entry.init).sorted { $0.parameterCount < $1.parameterCount }
        entries = Dictionary(grouping: all) { Self.resource(of: $0.segments) }
        assert(!entries.keys.contains { $0.contains("{") }, "A route's parameters come after its resource.")
    }

    /// The start of a path, such as `api/v5/clients`.
    private static func resource(of path: [String]) -> String { path.prefix(3).joined(separator: "/") }

    func admit(_ head: RequestHead) -> Admission {
        if !isLocal, let file = DashboardFiles.reply(to: head) { return .reply(file) }
        var matches = routes(at: head.path)
        // Not for DELETE: a final slash may follow an empty variable, and the path without it deletes everything.
        if matches.isEmpty, head.path.last == "", head.method != "DELETE" { matches = routes(at: head.path.dropLast()) }
        guard
            let (route, values) = matches.first(where: {
                $0.route.method.rawValue == (head.method == "HEAD" ? "GET" : head.method)
            })
        else {
            guard !matches.isEmpty else {
                let advice = RouteAdvice.message(for: head.path) { entries["api/v5/" + $0] != nil }
                return .reply(APIError(404, "NOT_FOUND", advice).reply)
            }
            let allowed = Set(matches.map(\.route.method.rawValue)).sorted().joined(separator: ", ")
            return .reply(.methodNotAllowed(allowed))
        }
        do {
            let credential = try authorize(head, for: route)
            try Self.validate(head, for: route)
            return .accept(maxBodyBytes: route.maxBodyBytes) { body in
                Self.run(
                    route, APIRequest(plane: plane, head: head, pathValues: values, body: body, credential: credential))
            }
        } catch { return .reply(APIError(error).reply) }
    }

    private func routes(at path: [String]) -> [(route: Route, values: [String: String])] {
        entries[Self.resource(of: path), default: []].compactMap { entry in
            Self.match(entry.segments, path).map { (entry.route, $0) }
        }
    }

    private func authorize(_ head: RequestHead, for route: Route) throws -> Credential {
        guard !isLocal else { return Credential(caller: .local("sluice ctl")) }
        let permission =
            !prometheusNeedsKey && route.path.hasPrefix(Route.base + "/prometheus/") ? .anyone : route.permission
        guard permission != .anyone else { return Credential(caller: .anonymous(from: head.peer)) }
        let credential = try Credential(head, plane.authenticator)
        if permission == .accounts, credential.caller.kind == .apiKey {
            throw APIError(
                401, "API_KEY_NOT_ALLOW",
                "an API key may not manage accounts\nNext: log in as a user, or use sluice ctl on the node")
        }
        try permission.check(credential.caller)
        return credential
    }

    private static func validate(_ head: RequestHead, for route: Route) throws {
        if route.isStrict,
            let unknown = head.query.first(where: { given in !route.parameters.contains { $0.name == given.name } })
        {
            let known = route.parameters.isEmpty ? "none" : route.parameters.map(\.name).joined(separator: ", ")
            throw ControlError(.invalid, "there is no parameter \"\(unknown.name)\"; this route takes \(known)")
        }
        if let given = head.query.first(where: { route.unsupportedParameters.contains($0.name) }) {
            throw ControlError(.invalid, "Sluice does not support the parameter \"\(given.name)\"; remove it")
        }
        if route.bodyType != nil, let type = head.contentType, !type.lowercased().hasPrefix("application/json") {
            throw APIError(
                415, "UNSUPPORTED_MEDIA_TYPE", "the body must be JSON\nNext: send Content-Type: application/json")
        }
    }

    private static func run(_ route: Route, _ request: APIRequest) -> HTTPReply {
        do {
            var reply = try route.handler(request)
            reply.headers["sluice-missing-nodes"] = request.missingNodes.flatMap { names in
                var url = URLComponents()
                url.query = names.joined(separator: ",")
                return url.percentEncodedQuery
            }
            return reply
        } catch {
            var failure = APIError(error)
            if failure.code == ControlError.Kind.notFound.rawValue { failure.code = route.notFoundCode }
            if failure.code == ControlError.Kind.alreadyExists.rawValue { failure.status = route.duplicateStatus }
            return failure.reply
        }
    }

    /// - Returns: the values of the path's parameters.
    private static func match(_ pattern: [String], _ path: [String]) -> [String: String]? {
        let takesRest = pattern.last == "{topic}" || pattern.last == "{who}"
        guard path.count == pattern.count || takesRest && path.count > pattern.count else { return nil }
        var values: [String: String] = [:]
        for (index, segment) in pattern.enumerated() where segment != path[index] || segment.hasPrefix("{") {
            let value = index == pattern.count - 1 ? path[index...].joined(separator: "/") : path[index]
            guard segment.hasPrefix("{"), !value.isEmpty else { return nil }
            values[String(segment.dropFirst().dropLast())] = value
        }
        return values
    }
}

/// Who has sent a request.
struct Credential: Sendable {
    let caller: Caller
    var token: LoginToken?
}

extension Credential {
    /// From `Authorization: Basic` with an API key, or `Bearer` with a login token.
    init(_ head: RequestHead, _ authenticator: APIAuthenticator) throws {
        let words = head.authorization?.split(separator: " ", maxSplits: 1).map(String.init) ?? []
        switch words.count == 2 ? words[0].lowercased() : "" {
        case "bearer":
            let (caller, token) = try authenticator.caller(token: words[1], from: head.peer)
            self.init(caller: caller, token: token)
        case "basic":
            let parts = Data(base64Encoded: words[1])?.split(separator: UInt8(ascii: ":"), maxSplits: 1).map {
                String(decoding: $0, as: UTF8.self)
            }
            guard let parts, parts.count == 2 else { throw APIAuthenticator.Failure.badKey }
            self.init(caller: try authenticator.caller(key: parts[0], secret: parts[1], from: head.peer))
        default:
            throw ControlError(
                .unauthenticated,
                "this route needs an API key (Basic) or a login token (Bearer)\nNext: sluice ctl api-keys add NAME")
        }
    }
}

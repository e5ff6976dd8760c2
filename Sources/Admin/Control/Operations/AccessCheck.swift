import Access
import Broker
import Buffers
import ConfigSchema
package import JSONTree
import Topics

/// May this client publish or subscribe here, and which rule decides?
package enum AccessCheck {
    package enum Action: String, ControlMessage, CaseIterable { case publish, subscribe }

    /// Without `username` and `peerhost`, a client that has a session is taken as it has authenticated.
    package struct Request: ControlMessage {
        package var clientid: String
        package var username: String?
        package var peerhost: String?
        package var action: Action
        package var topic: String
        package var qos: Int?
        package var retain: Bool?
    }

    package struct Result: ControlMessage {
        package var allowed: Bool
        /// `banned`, `superuser`, `client_info`, a source's type, or `default` if no rule applies.
        package var source: String
        /// The source's service did not answer, which denies.
        package var failed = false
        /// Why the client's rows in a database cannot be read, which denies.
        package var error: String? = nil
        /// For a built-in rule: `clientid`, `username` or `all`, and the name.
        @Nullable package var subjectKind: String? = nil
        @Nullable package var subject: String? = nil
        /// The rule's place in its list, from 1.
        @Nullable package var ruleNumber: Int? = nil
        @Nullable package var rule: JSONValue? = nil
        /// Whether the client's session has supplied its user name, address, attributes and own rules.
        package var fromSession: Bool
        @Nullable package var username: String?
    }

    package struct DraftRequest: ControlMessage {
        package var draft: ChainOperations.Draft
        package var request: Request
    }

    static let all: [any AnyControlOperation] = [check, checkHere, checkDraft]

    /// For administrators, because it may send a request to an authorization service.
    package static let check = ControlOperation<Request, Result>.query("access.check", .administer) {
        plane, caller, request in
        try plane.run(checkHere, request, as: caller, atClient: request.clientid)
    }

    private static let checkHere = ControlOperation<Request, Result>.query("access.check-here", .administer) {
        plane, _, request in
        let (access, clients) = (plane.access.access, ClientAdministration(plane.node))
        let question = try question(request, clients)
        let isDescribed = request.username != nil || request.peerhost != nil
        let session = isDescribed ? nil : try clients.identity(of: request.clientid)
        let isSuperuser = access.isSuperuser(clientID: request.clientid, username: request.username)
        let client = try session ?? described(request, isSuperuser: isSuperuser)
        let now = Int64(plane.node.runtime.unixSeconds)
        if access.bans.isBanned(
            clientID: client.clientID, username: client.username, peerHost: client.peerHost, now: now)
        {
            return Result(allowed: false, source: "banned", fromSession: session != nil, username: client.username)
        }
        let explanation = AccessExplanation(client, question, access.authorizationChain)
        return result(explanation, for: client, fromSession: session != nil)
    }.slow

    /// Asks only a source that is not stored, about a client that is no superuser. Audited, because it may send a secret to a
    /// service.
    private static let checkDraft = ControlOperation<DraftRequest, Result>.change("access.check-draft") {
        plane, caller, test in
        let (access, request) = (plane.access.access, test.request)
        let question = try question(request, ClientAdministration(plane.node))
        let client = try described(request, isSuperuser: false)
        let chain = try access.editor(of: .authorization).authorizationChain(
            of: test.draft.definition, replacing: test.draft.id, mayReadFiles: caller.hasHostAccess,
            settings: access.authorizationChain.settings)
        var answer = result(AccessExplanation(client, question, chain), for: client, fromSession: false)
        if answer.failed { answer.error = answer.error ?? chain.problem }
        return answer
    }

    private static func result(_ explanation: AccessExplanation, for client: ClientAccess, fromSession: Bool) -> Result
    {
        Result(
            allowed: explanation.decision.isAllowed, source: explanation.decision.source.rawValue,
            failed: explanation.decision.isFailure, error: explanation.error, subjectKind: explanation.subject?.kind,
            subject: explanation.subject?.value, ruleNumber: explanation.number, rule: explanation.rule,
            fromSession: fromSession, username: client.username)
    }

    private static func question(_ request: Request, _ clients: ClientAdministration) throws -> AccessQuestion {
        let action: AccessAction = request.action == .publish ? .publish : .subscribe
        let isValid = action == .publish ? TopicSyntax.isName : TopicSyntax.isFilter
        guard request.topic.utf8.count <= 65_535, withBytes(request.topic, isValid) else {
            throw ControlError(
                .rejected,
                "\"\(request.topic.prefix(200))\" is not a valid " + (action == .publish ? "topic" : "topic filter"))
        }
        guard let qos = UInt8(exactly: request.qos ?? 0), qos <= 2 else {
            throw ControlError(.rejected, "qos must be 0, 1 or 2")
        }
        return withBytes(try clients.authorizedTopic(request.topic, for: action)) {
            AccessQuestion(AccessRequest(action, topic: $0, qos: qos, isRetained: request.retain == true))
        }
    }

    private static func described(_ request: Request, isSuperuser: Bool) throws(ControlError) -> ClientAccess {
        guard request.peerhost.map({ NetworkAddress($0) != nil }) ?? true else {
            throw ControlError(.rejected, "peerhost must be an IP address")
        }
        return ClientAccess(
            clientID: request.clientid, username: request.username, peerHost: request.peerhost ?? "",
            isSuperuser: isSuperuser)
    }
}

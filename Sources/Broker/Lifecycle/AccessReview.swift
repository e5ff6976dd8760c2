import Access
import Buffers
import MQTTCodec

/// Applies changed authenticators, access rules and bans to existing sessions. Confined to its shard. [CVE-2018-12546]
final class AccessReview {
    private let context: ShardContext
    private let access: AccessControl?
    private let sessions: SessionTable

    init(access: AccessControl?, sessions: SessionTable, context: ShardContext) {
        self.context = context
        self.access = access
        self.sessions = sessions
    }

    func isBanned(_ packet: ConnectPacket, from peerHost: String) -> Bool {
        access?.bans.isBanned(
            clientID: packet.clientID, username: packet.username, peerHost: peerHost,
            now: context.wall / 1000) ?? false
    }

    /// Ends the sessions of banned clients, the connections that lack a required login, and the subscriptions that would no
    /// longer be granted.
    func reviewAll() {
        guard let access else { return }
        for session in sessions.settled where !session.isTerminated {
            let isBanned = access.bans.isBanned(
                clientID: session.clientID, username: session.username, peerHost: session.access?.peerHost ?? "",
                now: context.wall / 1000)
            if isBanned {
                sessions.kick(session, reason: .banned, publishesWill: false)
            } else {
                disconnectIfLoginIsMissing(session)
                if !session.isTerminated { reviewSubscriptions(of: session) }
            }
        }
    }

    /// Whether the client was accepted without a login on a listener that accepts no such client any more.
    func lacksLogin(_ client: ClientAccess?) -> Bool {
        guard let client, client.isAnonymous, let login = access?.login(on: client.listenerID) else { return false }
        return login.state != .open
    }

    /// Whether a session without an owner was authorized by a user name that is not this user's.
    /// - Parameter user: nil for a client without a login.
    func hasOtherUsersRights(_ session: Session, than user: String?) -> Bool {
        guard let user, session.owner == nil, access?.authorizes == true, let earlier = session.access,
            earlier.isAnonymous, let claimed = earlier.username
        else { return false }
        return !claimed.utf8.elementsEqual(user.utf8)
    }

    /// Drops the will, and closes the connection. A persistent session keeps its queue for the client to log in and resume.
    private func disconnectIfLoginIsMissing(_ session: Session) {
        guard lacksLogin(session.access) else { return }
        guard let connection = session.connection else { return sessions.dropDelayedWill(of: session) }
        context.lines.warning(
            "A client without a login was disconnected: its listener requires one.",
            metadata: [
                "client.id": "\(session.clientID.bounded)", "listener.id": "\(session.access?.listenerID ?? "")",
            ])
        session.will = nil
        connection.close(reason: ReasonCode.notAuthorized.eventName, code: .notAuthorized)
    }

    /// - Parameter endsUndecided: whether to end the subscriptions that only a remote source could allow.
    func reviewSubscriptions(of session: Session, endsUndecided: Bool = false) {
        guard let access, let client = session.access, !client.isSuperuser, !session.subscriptions.isEmpty
        else { return }
        let chain = access.authorizationChain
        for subscription in Array(session.subscriptions.values) {
            guard let claim = subscription.claim, claim != Subscription.noClaim,
                access.authorizes || claim.utf8.first == UInt8(ascii: "$")
            else { continue }
            let step = withBytes(claim) {
                chain.decide(client, AccessRequest(.subscribe, topic: $0, qos: subscription.options.qos))
            }
            let ends = if case .decided(let decision) = step { !decision.isAllowed } else { endsUndecided }
            if ends { revoke(subscription, of: session) }
        }
    }

    func revoke(_ subscription: Subscription, of session: Session) {
        sessions.end(subscription, of: session)
        context.lines.log(
            .notice, "A subscription was removed: the client is no longer authorized.",
            metadata: ["client.id": "\(session.clientID.escaped)", "mqtt.filter": "\(subscription.filter.escaped)"])
    }

    /// Counts a disconnection, and bans a client that disconnects too often. [EMQX flapping_detect]
    func detectFlapping(_ clientID: String) {
        let flapping = context.settings.flapping
        guard flapping.isEnabled, let access, !context.isDraining,
            access.flapping.disconnected(
                clientID, now: context.now, maximum: flapping.maximumCount, window: flapping.window.milliseconds)
        else { return }
        let seconds = context.wall / 1000
        let ban = Ban(
            kind: .clientID, who: clientID, by: "flapping detector", reason: "too many disconnections", at: seconds,
            until: seconds + max(1, flapping.banTime.milliseconds / 1000))
        context.lines.warning(
            "A flapping client was banned.", metadata: ["client.id": "\(clientID.escaped)"])
        do throws(AccessFailure) { try access.bans.addOwn(ban) } catch {
            context.lines.warning("The ban could not be added.", metadata: ["error": "\(error)"])
        }
    }
}

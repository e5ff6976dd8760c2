import Access
import Buffers
import MQTTCodec
import Topics

/// Rights of sessions: wills, and what is left of a subscription when the rules change.
extension Shard {
    /// Publishes a will if its client still may publish there: at the time of publishing, like any PUBLISH.
    /// - Parameter done: called when that is decided, behind the publishing.
    func publish(_ will: Will, of session: Session, done: @escaping () -> Void = {}) {
        let view = will.message.view
        let topic = topicBehindDelay(view.topic)
        guard mayPublish(toSystem: topic) else {
            counters.willsDenied.add(1)
            return done()
        }
        guard let control = node.access, control.authorizes, let access = session.access, !access.isSuperuser else {
            publishNow(will, of: session)
            return done()
        }
        let request = AccessRequest(
            .publish, topic: topic, qos: view.traits.qos, isRetained: view.traits.isRetained)
        let chain = control.authorizationChain
        switch chain.decide(access, request) {
        case .decided(let decision):
            publish(will, of: session, if: decision)
            done()
        case .asks(let source):
            nonisolated(unsafe) let will = will  // its message is immutable
            nonisolated(unsafe) let done = done  // comes back to this very shard
            chain.ask(source, access, AccessQuestion(request)) { [self] decision in
                execute {
                    $0.publish(will, of: session, if: decision)
                    done()
                }
            }
        }
    }

    private func publish(_ will: Will, of session: Session, if decision: AccessDecision) {
        if decision.isAllowed { publishNow(will, of: session) } else { counters.willsDenied.add(1) }
    }

    /// The rules have changed: subscriptions that would not be granted any more end, clients that are banned go.
    /// [CVE-2018-12546]
    func reviewAccess() {
        guard let control = node.access else { return }
        let chain = control.authorizationChain
        for session in Array(sessions.values) where !isLeaving(session) && !session.isTerminated {
            let isBanned = control.bans.isBanned(
                clientID: session.clientID, username: session.username, peerHost: session.access?.peerHost ?? "",
                now: wall / 1000)
            if isBanned {
                expel(session, reason: .banned)
            } else if control.authorizes, let access = session.access, !access.isSuperuser {
                reviewSubscriptions(of: session, access, chain)
            }
        }
    }

    /// The client has come back to its session: the rules, or what it brings, may be others than when it subscribed.
    /// - Parameter endsUndecided: whether to end the subscriptions that only an HTTP authorizer could allow.
    func reviewSubscriptions(of session: Session, endsUndecided: Bool = false) {
        guard let control = node.access, control.authorizes, let access = session.access, !access.isSuperuser,
            !session.subscriptions.isEmpty
        else { return }
        reviewSubscriptions(of: session, access, control.authorizationChain, endsUndecided: endsUndecided)
    }

    private func reviewSubscriptions(
        of session: Session, _ access: ClientAccess, _ chain: AuthorizationChain, endsUndecided: Bool = false
    ) {
        for subscription in Array(session.subscriptions.values) {
            guard let claim = subscription.claim else { continue }
            let step = withBytes(claim) {
                chain.decide(access, AccessRequest(.subscribe, topic: $0, qos: subscription.options.qos))
            }
            let ends = if case .decided(let decision) = step { !decision.isAllowed } else { endsUndecided }
            guard ends else { continue }
            end(subscription, of: session)
            lines.log(
                .notice, "A subscription has ended: the client may not have it any more.",
                metadata: [
                    "client.id": "\(session.clientID.escaped)", "mqtt.filter": "\(subscription.filter.escaped)",
                ])
        }
    }

    /// Takes a subscription out that is not asked for any more.
    func end(_ subscription: Subscription, of session: Session) {
        _ = session.removeSubscription(subscription.filter)
        router.remove(subscription)
        forget(subscription, of: session)
    }

    /// Whether a message that has waited comes of somebody who is banned by now. [EMQX: delayed and retained messages]
    func isOfBanned(_ message: Message) -> Bool {
        guard let bans = node.access?.bans, let publisher = message.view.publisher else { return false }
        return bans.isBanned(
            clientID: publisher.clientID, username: publisher.username, peerHost: publisher.peerHost, now: wall / 1000)
    }

    /// Whether a retained message's publisher may still publish there, looked at once the rules have changed.
    /// [CVE-2018-12546]
    func mayStillPublish(_ message: Message) -> Bool {
        if isOfBanned(message) { return false }
        guard let control = node.access, control.authorizes, control.generation > 1,
            let publisher = message.view.publisher, let access = publisher.access
        else { return true }
        let view = message.view
        func isAllowed(_ topic: Bytes) -> Bool {
            let request = AccessRequest(.publish, topic: topic, qos: view.traits.qos, isRetained: true)
            guard case .decided(let decision) = control.authorizationChain.decide(access, request) else { return true }
            return decision.isAllowed
        }
        return publisher.claim.map { $0.withUnsafeBytes(isAllowed) } ?? isAllowed(view.topic)
    }

    /// Ends a client's connection and session, without its will.
    func expel(_ session: Session, reason: DropReason) {
        session.will = nil
        kick(session, reason: reason)
    }

    /// Ends a client's connection and session.
    func kick(_ session: Session, reason: DropReason) {
        // First: a session with expiry 0 ends with its connection.
        session.endReason = reason
        session.connection?.close(reason: "kicked", code: .administrativeAction)
        terminate(session, reason: reason)
    }

    /// A client that comes and goes too often is banned for a while. [EMQX flapping_detect]
    func detectFlapping(_ clientID: String) {
        guard let control = node.access, let flapping = control.flapping, !isDraining,
            flapping.disconnected(clientID, now: now)
        else { return }
        let seconds = wall / 1000
        let ban = Ban(
            kind: .clientID, who: clientID, by: "flapping detector", reason: "too many disconnections", at: seconds,
            until: seconds + max(1, control.settings.flapping.banTime.milliseconds / 1000))
        lines.warning(
            "A client comes and goes too often and is banned.", metadata: ["client.id": "\(clientID.escaped)"])
        do throws(AccessFailure) { try control.bans.addOwn(ban) } catch {
            lines.warning("The ban could not be added.", metadata: ["error": "\(error)"])
        }
    }
}

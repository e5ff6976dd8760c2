import Access
import Logging
import MQTTCodec

extension BrokerNode {
    package var deniedPublishers: DeniedPublishers { services.denials.publishers }

    /// Has all shards look at their sessions by the rules and bans in force; returns at once. From any thread.
    package func accessChanged() {
        access?.changed()
        for shard in shards { shard.execute { $0.review.reviewAll() } }
    }

    /// Reads the files of access control again. What can't be read stays as it was. Blocks on files; from any thread but
    /// a shard's.
    /// - Returns: what went wrong, a sentence each.
    package func reloadAccess() -> [String] {
        let (problems, removed) = access?.reload() ?? ([], [])
        accessChanged()
        disconnect(users: removed)
        logIdentityWarnings()
        return problems
    }

    /// Logs the first rules that trust a name that no login binds, and counts the rest. Not for a shard's thread.
    package func logIdentityWarnings() {
        let warnings = access?.identityWarnings() ?? []
        let shown = warnings.prefix(10)
        for warning in shown {
            logger.warning("An access rule lets clients pose as each other.", metadata: ["problem": "\(warning)"])
        }
        guard warnings.count > shown.count else { return }
        logger.warning(
            "More access rules let clients pose as each other; sluice config show lists all.",
            metadata: ["count": "\(warnings.count - shown.count)"])
    }

    /// Ends the connections and sessions of users who are none any more. From any thread.
    /// - Parameter users: their names in UTF-8.
    package func expel(users: Set<[UInt8]>) {
        forSessions(of: users) { $0.sessions.kick($1, reason: .kicked, publishesWill: false) }
    }

    /// Has users whom a password file has no more prove who they are once more, without their wills. Their sessions stay: another
    /// authenticator may let them in.
    private func disconnect(users: Set<[UInt8]>) {
        forSessions(of: users) { _, session in
            guard let connection = session.connection else { return }
            session.will = nil
            connection.close(reason: "kicked", code: .administrativeAction)
        }
    }

    private func forSessions(of users: Set<[UInt8]>, _ body: @escaping @Sendable (Shard, Session) -> Void) {
        guard !users.isEmpty else { return }
        for shard in shards {
            shard.execute { shard in
                for session in shard.sessions.settled
                where session.owner.map({ users.contains(Array($0.utf8)) }) ?? false {
                    body(shard, session)
                }
            }
        }
    }
}

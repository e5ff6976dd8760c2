import Buffers

extension Alarms {
    package struct Clients: Sendable {
        package let listenerClosed = AlarmType<(listener: String, reason: String, explanation: String)>(
            "listener_closed", .critical, .listeners, about: .listener,
            title: ("A listener refuses every client", "监听器拒绝所有客户端"),
            meaning: (
                "The listener [refuses every client](security.md#listeners-and-logins), because it has no "
                    + "usable authenticator.",
                "监听器没有可用的认证器，又不允许匿名访问，因此拒绝所有客户端。请创建或启用认证器。"
            ),
            remedy: "Create or enable an authenticator."
        ) {
            Wording(
                subject: $0.listener, details: ["listener": .text($0.listener), "reason": .text($0.reason)],
                cause: "\($0.listener) refuses all clients: \($0.explanation). Create or enable an authenticator.")
        }

        package let certificateInvalid = AlarmType<CertificateFault>(
            "certificate_invalid", .critical, .certificates, about: .certificateUser,
            title: ("A certificate is not valid", "有证书无效"),
            meaning: (
                "A [certificate](#certificates) has expired or is not valid yet.",
                "证书已过期或尚未生效，校验它的对端无法连接。请替换该文件，或检查节点的时钟。"
            )
        ) {
            Wording($0, effect: ", so peers that verify it cannot connect")
        }

        package let revocationListInvalid = AlarmType<CertificateFault>(
            "revocation_list_invalid", .critical, .certificates, about: .certificateUser,
            title: ("A revocation list is not current", "吊销列表不在有效期内"),
            meaning: (
                "A list in `crlfile` is not current, so the clients that it covers are refused.",
                "证书吊销列表已过期或尚未生效，其覆盖的客户端会被拒绝。请换用最新的列表。"
            )
        ) {
            Wording($0, effect: ", so the clients that it covers are refused")
        }

        package let authentication = AlarmType<AccessOutage>(
            "authentication", .critical, .listeners, about: .accessEntry,
            title: ("An authenticator is unavailable", "认证器不可用"),
            meaning: (
                "The service, database or file of an authenticator is unavailable, or its answer is no "
                    + "decision, such as HTTP 404 or a page of HTML. A listener's own authenticator has the prefix "
                    + "`listener:<id>:`.",
                "认证器依赖的服务、数据库或文件不可用，客户端可能无法登录。请恢复它。"
            ),
            remedy: "Repair the service or file that the entry in authentication names."
        ) {
            Wording($0)
        }

        package let authorization = AlarmType<AccessOutage>(
            "authorization", .critical, .listeners, about: .accessEntry,
            title: ("An authorization source is unavailable", "授权数据源不可用"),
            meaning: (
                "The service, database or file of an authorizer is unavailable, or its answer is no decision.",
                "授权数据源依赖的服务、数据库或文件不可用，相关请求会被拒绝。请恢复它。"
            ),
            remedy: "Repair the service or file that the entry in authorization.sources names."
        ) {
            Wording($0)
        }

        package let malformedRow = AlarmType<(entry: String, cause: String)>(
            "malformed_row", .warning, .listeners, about: .accessEntry,
            title: ("A user or an access rule cannot be read", "无法读取某个用户或授权规则"),
            meaning: (
                "A [user or access rule](../reference/access.md#databases) in a database cannot be read, so "
                    + "its client is denied.",
                "数据库中的某个用户或授权规则无法读取，相关客户端会被拒绝。请修复消息中指出的数据。"
            ),
            quietMinutes: 1,
            remedy: "Correct that row in the database."
        ) {
            Wording(
                subject: $0.entry, details: ["resource_id": .text($0.entry), "reason": .text("malformed_row")],
                cause: $0.cause)
        }

        package let sessionDropping = AlarmType<SessionDrops>(
            "session_dropping", .warning, .alarms, about: .client,
            title: ("A session is dropping messages", "有会话正在丢弃消息"),
            meaning: (
                "A session [drops messages](#sessions-that-drop-messages).",
                "该会话因队列已满或消息过大而丢弃消息。请检查客户端，或调高消息中指出的设置。"
            ),
            quietMinutes: 1
        ) {
            Wording(
                $0, subject: $0.clientID, "the session of \($0.clientID) has dropped \($0.count.counting("message"))")
        }

        package let sessionsDropping = AlarmType<SessionDrops>(
            "sessions_dropping", .warning, .alarms,
            title: ("Many sessions are dropping messages", "大量会话正在丢弃消息"),
            meaning: (
                "More than 20 sessions on a node drop messages. The first 20 have their own alarms.",
                "还有更多会话在丢弃消息。请检查这些客户端，或调高消息中指出的设置。"
            ),
            quietMinutes: 1
        ) { drops in
            let example = drops.clientID.isEmpty ? "one that has moved" : drops.clientID
            return Wording(
                drops, subject: nil,
                "further sessions have dropped \(drops.count.counting("message")), such as \(example)")
        }

        package let sessionsExpired = AlarmType<(sessions: Int, messages: Int, clientID: String)>(
            "sessions_expired", .warning, .alarms,
            title: ("Sessions have expired with queued messages", "有会话过期时仍有排队的消息"),
            meaning: (
                "Sessions expired before their clients returned, and their queued messages were dropped. The alarm "
                    + "ends four days after the last such expiry, at a restart, or when it is deactivated.",
                "客户端未在会话过期前重新连接，排队的消息已被丢弃。请检查这些客户端，或调高会话过期间隔。"
            )
        ) {
            Wording(
                details: [
                    "clientid": .text($0.clientID), "sessions": .integer($0.sessions), "dropped": .integer($0.messages),
                ],
                cause: "\($0.sessions.counting("session")) expired with \($0.messages.counting("queued message"))"
                    + ($0.sessions == 1 ? ": that of " : "; the longest queue was that of ") + $0.clientID,
                next: "raise mqtt.session_expiry_interval, or an MQTT 5 client's own interval; then run "
                    + "sluice ctl alarms deactivate sessions_expired")
        }

        package let publisherDenied = AlarmType<DeniedMessages>(
            "publisher_denied", .warning, .alarms, about: .client,
            title: ("A client's messages are all denied", "有客户端的消息全部被拒绝"),
            meaning: (
                "Access rules [deny every message](listeners.md#refusals) of a client. An allowed message ends the alarm.",
                "授权规则拒绝了该客户端的每条消息。请更正设备使用的主题，或添加允许该主题的授权规则。"
            ),
            quietMinutes: 15
        ) {
            Wording($0, subject: $0.clientID, "every message of")
        }

        package let publishersDenied = AlarmType<(clients: Int, example: DeniedMessages)>(
            "publishers_denied", .warning, .alarms,
            title: ("Many clients' messages are all denied", "大量客户端的消息全部被拒绝"),
            meaning: (
                "Every message of more than 10 clients on a node is denied. The first 10 have their own alarms.",
                "还有更多客户端的消息全部被拒绝。请更正设备使用的主题，或添加允许这些主题的授权规则。"
            ),
            quietMinutes: 15
        ) {
            Wording($0.example, subject: nil, "every message of \($0.clients.counting("further client")), such as")
        }

        package let certificateExpiring = AlarmType<CertificateFault>(
            "certificate_expiring", .warning, .certificates, about: .certificateUser,
            title: ("A certificate expires soon", "有证书即将过期"),
            meaning: (
                "A [certificate](#certificates) expires within two weeks.",
                "证书将在两周内过期。请用续期后的证书替换该文件。"
            )
        ) {
            Wording($0, effect: "")
        }
    }
}

/// `user` presents the certificate or uses the revocation list in `file`.
package typealias CertificateFault = (
    user: String, file: String, subject: String, validFrom: String, validUntil: String, reason: String, next: String
)

/// `entry` is the number and id in its chain, and `resource` its whole name. `listener` is set for a listener's own chain.
package typealias AccessOutage = (resource: String, listener: String?, entry: String, reason: String)

/// `reason` is a stable word, which `explanation` puts into a sentence.
package typealias SessionDrops = (clientID: String, count: Int, reason: String, explanation: String, next: String)

/// `count` messages in a row were denied; `topic` and `reason` are those of the last.
package typealias DeniedMessages = (
    clientID: String, username: String?, listener: String, count: Int, topic: String, reason: String
)

extension Wording {
    fileprivate init(_ denied: DeniedMessages, subject: String?, _ summary: String) {
        let user = denied.username.map { "user \($0)" } ?? "no user name"
        self.init(
            subject: subject,
            details: [
                "clientid": .text(denied.clientID), "username": .text(denied.username ?? ""),
                "listener": .text(denied.listener), "topic": .text(denied.topic), "denied": .integer(denied.count),
            ],
            cause: "access rules deny \(summary) \(denied.clientID) (\(user)): \(denied.count) so far, "
                + "the last to \(denied.topic), because \(denied.reason)",
            next: "correct the topic in the device, or add an access rule that allows it: sluice ctl acl --help")
    }

    fileprivate init(_ fault: CertificateFault, effect: String) {
        self.init(
            subject: fault.user,
            details: [
                "user": .text(fault.user), "file": .text(fault.file), "subject": .text(fault.subject),
                "valid_from": .text(fault.validFrom), "valid_until": .text(fault.validUntil),
            ], cause: "\(fault.user): \(fault.reason)\(effect)", next: fault.next)
    }

    fileprivate init(_ outage: AccessOutage) {
        self.init(
            subject: outage.entry, listener: outage.listener,
            details: ["resource_id": .text(outage.resource), "reason": .text("resource_down")],
            cause: "\(outage.resource) is unavailable: \(outage.reason)")
    }

    fileprivate init(_ drops: SessionDrops, subject: String?, _ summary: String) {
        self.init(
            subject: subject,
            details: [
                "clientid": .text(drops.clientID), "reason": .text(drops.reason), "dropped": .integer(drops.count),
            ],
            cause: "\(summary): \(drops.explanation)", next: drops.next)
    }
}

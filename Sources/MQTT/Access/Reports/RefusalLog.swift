package import Logging
import Synchronization

/// Logs refused logins. Each client and each address has a share of a window's lines, so that a noisy one hides no other;
/// the rest are counted. Any thread.
package final class RefusalLog: Sendable {
    private enum Share: Hashable {
        case clientID(String, host: String)
        case username(String?, AuthenticationRefusal, host: String)
        case host(String)
        case all

        /// Lines per window.
        var limit: Int {
            switch self {
            case .clientID, .username: 5
            case .host: 20
            case .all: 100
            }
        }
    }

    private struct Window {
        var endsAt = Int64.min
        /// Only a written line adds keys, so the limit of ``Share/all`` bounds them.
        var written: [Share: Int] = [:]
        var suppressed = 0
    }

    private static let message: Logger.Message = "A client was refused."
    /// Milliseconds.
    private static let windowLength: Int64 = 10_000

    private let logger: Logger
    private let window = Mutex(Window())

    package init(_ logger: Logger) { self.logger = logger }

    /// - Parameters:
    ///   - reason: the name of the reason code that the client gets.
    ///   - now: monotonic milliseconds.
    package func log(
        _ cause: AuthenticationRefusal, reason: String, _ request: AuthenticationRequest, peer: String, now: Int64
    ) {
        guard logger.logLevel <= .warning else { return }
        flush(now: now)
        let (clientID, username) = request.shownNames
        let host = request.peerHost
        let shares: [Share] = [
            .all, .host(host), .clientID(clientID, host: host), .username(username, cause, host: host),
        ]
        guard admit(shares, now: now) else { return }
        var metadata: Logger.Metadata = [
            "client.id": "\(clientID)", "client.peer": "\(peer)", "listener.id": "\(request.listenerID)",
            "reason": "\(reason)", "cause": "\(cause.rawValue)",
        ]
        metadata["client.username"] = username.map { "\($0)" }
        metadata["next"] = cause.remedy.map { "\($0)" }
        logger.warning(Self.message, metadata: metadata)
    }

    /// Ends a window that is over, and logs how many of its lines were suppressed. To be called now and then.
    package func flush(now: Int64) {
        let suppressed = window.withLock { now >= $0.endsAt ? exchange(&$0, with: Window()).suppressed : 0 }
        guard suppressed > 0 else { return }
        logger.warning(
            "Repeated log lines were suppressed.",
            metadata: ["log.line": "\(Self.message)", "repeated": "\(suppressed)"])
    }

    private func admit(_ shares: [Share], now: Int64) -> Bool {
        window.withLock { window in
            if window.written.isEmpty { window.endsAt = now + Self.windowLength }
            guard shares.allSatisfy({ window.written[$0, default: 0] < $0.limit }) else {
                window.suppressed += 1
                return false
            }
            for share in shares { window.written[share, default: 0] += 1 }
            return true
        }
    }
}

extension AuthenticationRequest {
    /// A name that is the password or looks like a token is masked.
    package var shownNames: (clientID: String, username: String?) { (shown(clientID), username.map(shown)) }

    private func shown(_ name: String) -> String {
        let isPassword = !name.isEmpty && password?.elementsEqual(name.utf8) == true
        return isPassword || JSONWebToken.isPart(of: name) ? JSONWebToken.mask : name.bounded
    }
}

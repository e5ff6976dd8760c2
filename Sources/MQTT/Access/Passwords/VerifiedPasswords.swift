import Cryptography
import Synchronization

/// Passwords that were right a while ago, so that ten thousand clients that come back at once do not cost a second of
/// hashing each ten. Kept as an HMAC under a key of this process, over the stored hash as well: a changed password is
/// another entry.
package final class VerifiedPasswords: Sendable {
    private struct State: Sendable {
        var known: Set<[UInt8]> = []
        var order: [[UInt8]] = []
        var oldest = 0
    }

    private let key = SecretKey.random()
    private let capacity: Int
    private let state = Mutex(State())

    package init(capacity: Int) { self.capacity = capacity }

    /// Whether it is the password; at once when it was looked at lately.
    package func matches(_ hash: PasswordHash, _ password: [UInt8]) -> Bool {
        guard hash.isSlow else { return hash.matches(password) }
        let entry = HashFunction.sha256.hmac(hash.text.bytes + [0] + password, key: key)
        if state.withLock({ $0.known.contains(entry) }) { return true }
        guard hash.matches(password) else { return false }
        state.withLock { state in
            guard state.known.insert(entry).inserted else { return }
            if state.order.count < capacity {
                state.order.append(entry)
            } else {
                state.known.remove(state.order[state.oldest])
                state.order[state.oldest] = entry
                state.oldest = (state.oldest + 1) % capacity
            }
        }
        return true
    }
}

extension PasswordHash {
    package var isSlow: Bool {
        switch self {
        case .plain, .digest: false
        case .pbkdf2, .bcrypt, .scrypt, .scram: true
        }
    }
}

import Access
import MQTTCodec

/// The authentication of one connection.
struct AuthenticationState {
    /// Milliseconds for a whole chain of authenticators, which is more than several of their own timeouts.
    static let timeout: Int64 = 30_000

    /// Monotonic milliseconds at which the running authentication times out; `.max` if none is running.
    var deadline = Int64.max
    /// Monotonic milliseconds.
    var credentialsExpireAt = Int64.max
    /// Nil for a client without an Authentication Method.
    var enhanced: EnhancedAuthentication?
}

/// [EMQX: client.check_authn_complete]
struct AuthenticationResult {
    /// `success`, or why not.
    var reason: ReasonCode
    var isAnonymous = false
    var isSuperuser = false
}

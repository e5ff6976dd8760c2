/// What a listener's configuration says about logins.
package struct ListenerAccess: Sendable {
    package let id: String
    /// False with `enable_authn: false`.
    let asksAuthenticators: Bool
    /// It is on loopback, or has `allow_anonymous`.
    package let mayBeOpen: Bool
    let usesTLS: Bool
    /// The enabled ones of its own list, which replace the node's.
    let authenticators: [AuthenticatorSettings]
    /// Whether its own list has entries, enabled or not.
    let listsAuthenticators: Bool
    let mountpoint: Mountpoint?

    package init(
        id: String, asksAuthenticators: Bool, mayBeOpen: Bool, usesTLS: Bool, authenticators: [AuthenticatorSettings],
        listsAuthenticators: Bool, mountpoint: Mountpoint?
    ) {
        self.id = id
        self.asksAuthenticators = asksAuthenticators
        self.mayBeOpen = mayBeOpen
        self.usesTLS = usesTLS
        self.authenticators = authenticators
        self.listsAuthenticators = listsAuthenticators
        self.mountpoint = mountpoint
    }
}

/// What a listener's configuration says about logins.
package struct ListenerAccess: Sendable {
    package let id: String
    /// False with `enable_authn: false`.
    let asksAuthenticators: Bool
    /// It is on loopback, or has `allow_anonymous`.
    package let mayBeOpen: Bool
    /// It has `allow_anonymous`. Without that key, an open listener serves only this machine.
    let allowsAnonymous: Bool
    /// It verifies client certificates, and `fail_if_no_peer_cert: false` does not make them optional.
    let expectsCertificate: Bool
    let usesTLS: Bool
    /// The enabled ones of its own list, which replace the node's.
    let authenticators: [AuthenticatorSettings]
    /// Whether its own list has entries, enabled or not.
    let listsAuthenticators: Bool
    let mountpoint: Mountpoint?

    package init(
        id: String, asksAuthenticators: Bool, isLoopback: Bool, allowsAnonymous: Bool, expectsCertificate: Bool,
        usesTLS: Bool, authenticators: [AuthenticatorSettings], listsAuthenticators: Bool, mountpoint: Mountpoint?
    ) {
        self.id = id
        self.asksAuthenticators = asksAuthenticators
        mayBeOpen = isLoopback || allowsAnonymous
        self.allowsAnonymous = allowsAnonymous
        self.expectsCertificate = expectsCertificate
        self.usesTLS = usesTLS
        self.authenticators = authenticators
        self.listsAuthenticators = listsAuthenticators
        self.mountpoint = mountpoint
    }
}

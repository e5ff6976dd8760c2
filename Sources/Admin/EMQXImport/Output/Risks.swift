/// The settings with which the output keeps EMQX's behavior where Sluice's default is safer.
extension ImportReport.Risk {
    static let anonymousClients = Self(
        effect: "With allow_anonymous: true, anyone who reaches the listener can connect.",
        remedy: "add an authenticator and set allow_anonymous: false")
    static let anonymousThroughProxy = Self(
        effect: "With allow_anonymous: true, remote clients behind a proxy, and any web page, can connect to loopback.",
        remedy: "set allow_anonymous: false")
    static let optionalCertificate = Self(
        effect: "With fail_if_no_peer_cert: false, a client needs neither a certificate nor a login.",
        remedy: "set ssl_options.fail_if_no_peer_cert: true")
    static let sharedMountpoint = Self(
        effect:
            "With allow_empty_mountpoint: true, clients without a value for the mountpoint share a prefix, or have none.",
        remedy: "set allow_empty_mountpoint: false")
    static let unverifiedServer = Self(
        effect: "With ssl.verify: verify_none, anyone on the network path can pose as the server.",
        remedy: "set ssl.verify: verify_peer, and ssl.cacertfile for a private CA")
    static let unboundToken = Self(
        effect: "With verify_sub: false, the holder of a token can use any user name.", remedy: "set verify_sub: true")
    static let allowsUnmatched = Self(
        effect: "With no_match: allow, a client may use every topic that no rule denies.",
        remedy: "write rules for your clients' topics and set no_match: deny")
    static let allowsAll = Self(
        effect: "With the rule {allow, all}, a client may use every topic that no earlier rule denies.",
        remedy: "write rules for your clients' topics and change that rule to {permission: deny}")
    static let remoteSystemTopics = Self(
        effect: "With allow_remote_sys: true, a client needs no rule to read all client ids and addresses in $SYS.",
        remedy: "set allow_remote_sys: false")
    static let wildcardsMatchDollar = Self(
        effect: "With match_dollar: true, a rule that allows # or + also allows $SYS.",
        remedy: "set authorization.match_dollar: false")
    static let unverifiedNames = Self(
        effect:
            "With allow_unverified_names: true, a rule may trust a client id or user name that any client can claim.",
        remedy: "let the authenticator verify the names that rules use, and set allow_unverified_names: false")
    static let openMetrics = Self(
        effect: "With enable_basic_auth: false, anyone who reaches the API's port can read the metrics.",
        remedy: "set prometheus.enable_basic_auth: true")
    static let unseenRefusals = Self(
        effect: "With MQTT 3 as its proto_ver, a message that the other broker refuses counts as delivered.",
        remedy: "set proto_ver: auto")

    static func unusedTLS(remedy: String) -> Self {
        Self(
            effect: "Its ssl keys do not turn TLS on in EMQX, so it has ssl.enable: false and sends in the clear.",
            remedy: remedy)
    }
}

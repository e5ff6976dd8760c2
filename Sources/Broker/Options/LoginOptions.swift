import NodeConfig

// `==` on these enums compares their raw values, whose getters are in a module that is not optimised. Code that runs per
// connection or per message matches cases instead.

extension ListenerOptions.Authentication {
    var isEnabled: Bool { if case .off = self { false } else { true } }
}

extension NodeConfig.MQTTZone.CertificateName {
    var isEnabled: Bool { if case .disabled = self { false } else { true } }
}

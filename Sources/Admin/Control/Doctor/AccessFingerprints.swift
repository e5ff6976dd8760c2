import Access
import Buffers
import ConfigSchema
import JSONTree
import NodeConfig
import RowQueue

/// Hashes of what decides who may connect to a node and what a client may do there. Each node has its own configuration
/// file, so only a comparison shows that a client's rights depend on the node that it reaches.
enum AccessFingerprints {
    private static let nodeKeys = [
        "allow_anonymous", "mqtt.use_username_as_clientid", "mqtt.peer_cert_as_username", "mqtt.peer_cert_as_clientid",
        "mqtt.client_attrs_init",
    ]
    private static let listenerKeys = [
        "enable_authn", "allow_anonymous", "mountpoint", "ssl_options.verify", "ssl_options.fail_if_no_peer_cert",
    ]

    /// By configuration key, with the API's changes and without secrets. An entry of a chain has a key of its own, such as
    /// `authorization.sources (file)`.
    /// - Parameter readsFiles: whether files count as a reload would leave them, instead of as they are loaded. It blocks.
    static func all(_ configuration: BrokerConfiguration, _ control: AccessControl, readsFiles: Bool)
        -> [String: UInt64]
    {
        var texts: [String: String] = [:]
        func add(_ entries: [ComparedEntry], at key: String) {
            texts[key] = entries.map(\.id).joined(separator: " ")
            for (index, entry) in entries.enumerated() {
                let earlier = entries[..<index].count { $0.id == entry.id }
                texts["\(key) (\(entry.id)\(earlier == 0 ? "" : " \(earlier + 1)"))"] =
                    readsFiles ? entry.text { try? SecretFile.read($0) } : entry.text
            }
        }
        let chains = control.comparedChains
        add(chains.authentication, at: "authentication")
        add(chains.sources, at: "authorization.sources")
        let authorization = control.authorizationChain.settings.json
        for key in ["no_match", "deny_action"] { texts["authorization.\(key)"] = authorization[key]?.text }
        var keys = nodeKeys
        for listener in configuration.listeners {
            let path = "listeners.\(listener.kind.rawValue).\(listener.name)."
            keys += listenerKeys.map { path + $0 }
            add(chains.listeners[listener.id] ?? [], at: path + "authentication")
        }
        for key in keys { texts[key] = configuration.report.json(key) ?? "" }
        return texts.mapValues { stableHash(text: $0) }
    }
}

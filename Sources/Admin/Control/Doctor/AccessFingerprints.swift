import Access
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
    /// Keys of an authenticator or a source that decide nothing, and may well differ between machines.
    private static let localKeys = ["enable", "ssl", "pool_size", "bootstrap_file", "bootstrap_type"]

    /// By configuration key, with the API's changes and without secrets. Blocks on password files and access lists.
    static func all(_ configuration: BrokerConfiguration, _ control: AccessControl) -> [String: UInt64] {
        func chain(_ kind: ChainKind) -> String {
            text(control.editor(of: kind).entries.filter(\.isEnabled).map(\.definition))
        }
        var texts = ["authentication": chain(.authentication), "authorization.sources": chain(.authorization)]
        let authorization = control.authorizationChain.settings.json
        for key in ["no_match", "deny_action"] { texts["authorization.\(key)"] = authorization[key]?.text }
        var keys = nodeKeys
        for listener in configuration.listeners {
            let path = "listeners.\(listener.kind.rawValue).\(listener.name)."
            keys += listenerKeys.map { path + $0 }
            texts[path + "authentication"] = text(
                control.settings.listenerAuthenticators[listener.id]?.map(\.shown) ?? [])
        }
        for key in keys { texts[key] = configuration.report.json(key) ?? "" }
        return texts.mapValues { stableHash(text: $0) }
    }

    /// A file counts with its contents, wherever it is.
    private static func text(_ entries: [JSONValue]) -> String {
        entries.map { entry in
            var entry = entry
            for key in localKeys { entry[key] = nil }
            guard let path = entry["path"]?.string, let bytes = FileReading.bytes(ofFile: path, limit: 1 << 30) else {
                return entry.text
            }
            entry["path"] = nil
            return entry.text + String(decoding: bytes, as: UTF8.self)
        }.joined(separator: "\n")
    }
}

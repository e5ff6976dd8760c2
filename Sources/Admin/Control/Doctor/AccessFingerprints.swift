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
    /// Keys of an authenticator or a source that decide nothing, and may well differ between machines.
    private static let localKeys = ["enable", "ssl", "pool_size", "bootstrap_file", "bootstrap_type"]
    /// Keys that may name a file.
    private static let fileKeys = ["path", "public_key", "endpoint"]

    /// By configuration key, with the API's changes and without secrets.
    /// - Parameter file: gives ``hash(ofFile:)``.
    static func all(_ configuration: BrokerConfiguration, _ control: AccessControl, file: (String) -> UInt64?)
        -> [String: UInt64]
    {
        func text(_ entries: [JSONValue]) -> String { entries.map { comparable($0, file).text }.joined() }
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

    /// Without its comment lines and empty lines; nil if it cannot be read. Blocks.
    static func hash(ofFile path: String) -> UInt64? {
        FileReading.bytes(ofFile: path, limit: 1 << 30).map { bytes in
            let lines = bytes.split { $0 == 0x0A || $0 == 0x0D }.filter { line in
                line.first { $0 != 0x20 && $0 != 0x09 }.map { $0 != UInt8(ascii: "#") } ?? false
            }
            return lines.reduce(0) { hash, line in line.withUnsafeBytes { stableHash($0, seed: hash) } }
        }
    }

    /// A file counts with its contents, wherever it is.
    private static func comparable(_ entry: JSONValue, _ file: (String) -> UInt64?) -> JSONValue {
        var entry = entry
        for key in localKeys { entry[key] = nil }
        for key in fileKeys {
            guard let value = entry[key],
                let node = YAMLParser.parse(SourceFile(name: key, text: value.text)).documents.first
            else { continue }
            // The configuration's diagnostics have these.
            var problems: [ConfigProblem] = []
            let path = Interpolator(environment: .process()).resolve(node, &problems).text
            if let hash = path.flatMap(file) { entry[key] = .string("\(hash)") }
        }
        return entry
    }
}

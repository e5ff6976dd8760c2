import Access
import AccessBackends
import Broker
import ConfigSchema
package import JSONTree
import Membership
import Mesh
import NodeConfig

/// The node's configuration, and the settings for all nodes. Secrets are masked. [EMQX ctl: conf]
package enum SettingsOperations {
    package struct Query: ControlMessage {
        package var key: String?

        package init(key: String? = nil) {
            self.key = key
        }
    }

    package struct Shown: ControlMessage {
        package var yaml: String
        package var value: JSONValue
    }

    package struct SetRequest: ControlMessage {
        package var key: String
        /// YAML.
        package var value: String

        package init(key: String, value: String) {
            self.key = key
            self.value = value
        }
    }

    package struct LoadRequest: ControlMessage {
        package var name: String
        package var text: String
        /// Whether to unset the keys that the file lacks.
        package var replace: Bool?

        package init(name: String, text: String, replace: Bool? = nil) {
            self.name = name
            self.text = text
            self.replace = replace
        }
    }

    package struct Changed: ControlMessage {
        /// Set, and applied at once.
        package var inForce: [String]
        /// Set or unset, and applied at each node's next start.
        package var afterRestart: [String]
        package var unset: [String]
    }

    static let all: [any AnyControlOperation] = [show, keys, shared, set, unset, load, awaitApplied]

    package static let show = ControlOperation<Query, Shown>.query("conf.show") { plane, _, query in
        let report = plane.settings.report
        guard let yaml = report.yaml(query.key), let json = report.json(query.key) else {
            throw ControlError(.notFound, "there is no key \"\(query.key ?? "")\"; sluice config reference lists them")
        }
        return Shown(yaml: yaml + storedAccess(under: query.key, plane), value: try value(json))
    }

    /// YAML comments that name what is active besides the configuration's authenticators and authorizers.
    private static func storedAccess(under key: String?, _ plane: ControlPlane) -> String {
        let root = key.map { String($0.prefix { $0 != "." }) }
        return ChainKind.allCases.filter { root == nil || root == $0.rawValue }.map { kind in
            let names = plane.access.access.chainTable.names(in: kind).joined(separator: ", ")
            return names.isEmpty
                ? ""
                : "# \(kind.rawValue) also has, from the dashboard or the API and shown only there: \(names)\n"
        }.joined()
    }

    package static let keys = ControlOperation<Empty, [String]>.query("conf.keys") { plane, _, _ in
        plane.settings.report.roots
    }

    /// Both forms are as `load` takes them.
    package static let shared = ControlOperation<Empty, Shown>.query("conf.shared") { plane, _, _ in
        let shared = plane.settings.shared
        return Shown(yaml: shared.lines, value: .object(try shared.shown.mapValues(value)))
    }

    package static let set = ControlOperation<SetRequest, Changed>.change("conf.set", .host, audit: \.key) {
        plane, _, request in
        guard isKey(request.key) else { throw ControlError(.invalid, notAKey(request.key)) }
        return try change(SharedSettings.parsed(request.value, for: request.key).values.mapValues { $0 }, plane)
    }

    package static let unset = ControlOperation<Target, Changed>.change("conf.unset", .host, audit: \.id) {
        plane, _, key in
        let keys = plane.settings.shared.keys(under: key.id)
        guard !keys.isEmpty else {
            throw ControlError(
                .notFound, "\"\(key.id)\" is not set for all nodes; sluice ctl conf shared lists the keys that are")
        }
        return try change(Dictionary(uniqueKeysWithValues: keys.map { ($0, nil) }), plane)
    }

    package static let load = ControlOperation<LoadRequest, Changed>.change("conf.load", .host, audit: \.name) {
        plane, _, request in
        let (file, shared) = (try document(request), plane.settings.shared)
        var changes: [String: String?] = [:]
        for (key, value) in SharedSettings(file).values {
            guard isKey(key) else { throw ControlError(.rejected, "\(request.name): \(notAKey(key))") }
            guard let value = shared.restored(value, for: key) else {
                throw ControlError(
                    .rejected,
                    "\(request.name): \(key) has ****** in place of a secret\nNext: write a reference there, such as ${env:NAME}"
                )
            }
            changes[key] = value
        }
        guard !changes.isEmpty else {
            guard request.replace == true, !shared.values.isEmpty else {
                return Changed(inForce: [], afterRestart: [], unset: [])
            }
            throw ControlError(
                .rejected,
                "\(request.name) has no keys, so the settings for all nodes are unchanged\nNext: sluice ctl conf unset <Key> removes a key"
            )
        }
        for key in shared.values.keys where request.replace == true && changes[key] == nil {
            changes.updateValue(nil, forKey: key)
        }
        return try change(changes, plane, from: file)
    }

    private static func document(_ request: LoadRequest) throws(ControlError) -> YAMLNode {
        let parsed = YAMLParser.parse(SourceFile(name: request.name, text: request.text))
        guard !parsed.problems.hasErrors else {
            throw ControlError(.rejected, ProblemRenderer().render(parsed.problems))
        }
        guard parsed.documents.count == 1, parsed.documents[0].kind == .mapping else {
            let hint = SourceFile(name: request.name, text: "").formatHint.map { "\nNext: \($0)" } ?? ""
            throw ControlError(.rejected, "\(request.name) is not a single mapping of configuration keys\(hint)")
        }
        return parsed.documents[0]
    }

    /// - Parameter file: where the values are written, for the positions of errors.
    static func change(_ changes: [String: String?], _ plane: ControlPlane, from file: YAMLNode? = nil)
        throws(ControlError) -> Changed
    {
        if let key = changes.keys.sorted().first(where: SharedSettings.isOfOneNode) {
            throw ControlError(
                .rejected, "\(key) is a per-node setting\nNext: set it in that node's configuration file")
        }
        let waiting: [String]
        do throws(SettingsDeployment.Failure) { waiting = try plane.settings.change(changes) } catch {
            switch error {
            case .other(let error): throw error
            case .invalid(let problems):
                let inFile = file.map { BrokerConfiguration.problems(in: $0, catalogue: .full) } ?? []
                throw ControlError(
                    .rejected,
                    "nothing was changed:\n"
                        + ProblemRenderer().render((inFile.isEmpty ? problems : inFile).withoutSecretLines()))
            }
        }
        let unset = changes.filter { $0.value == nil }.keys.sorted()
        return Changed(
            inForce: changes.keys.filter { !waiting.contains($0) && !unset.contains($0) }.sorted(),
            afterRestart: waiting, unset: unset)
    }

    /// Changes live keys, and waits for the nodes that answer, so that the caller's next message meets the change on any of them.
    static func changeLive(_ changes: [String: String?], _ plane: ControlPlane, as caller: Caller) throws {
        try plane.settings.requireCluster()
        _ = try change(changes, plane)
        let version = plane.cluster?.store.state.configurationVersion ?? 0
        _ = try plane.gather(awaitApplied, AppliedVersion(version: version), as: caller)
    }

    struct AppliedVersion: ControlMessage {
        var version: UInt64
    }

    private static let awaitApplied = ControlOperation<AppliedVersion, Done>.query("conf.await", .administer) {
        plane, _, wanted in
        let runtime = plane.node.runtime
        _ = runtime.wait(until: runtime.now + 2000, every: 2) {
            plane.cluster.map { $0.store.state.configurationVersion >= wanted.version } ?? true
        }
        plane.settings.applyClusterState()
        try plane.node.awaitZone()
        return Done()
    }

    static func value(_ json: String) throws(ControlError) -> JSONValue {
        guard let value = JSONValue(Array(json.utf8)) else {
            throw ControlError(.failed, "the configuration cannot be shown as JSON")
        }
        return value
    }

    private static func isKey(_ text: String) -> Bool {
        !text.split(separator: ".", omittingEmptySubsequences: false).contains("")
    }

    private static func notAKey(_ text: String) -> String {
        "\"\(text)\" is not a valid key; keys are written like mqtt.max_packet_size"
    }
}

import ConfigSchema

/// Lays variables such as `SLUICE_NODE__NAME` over a configuration tree: `__` parts the keys, the value is YAML.
package enum EnvironmentOverrides {
    package static let prefix = "SLUICE_"
    /// Variables of the command line, which are not configuration keys.
    package static let configurationVariable = "SLUICE_CONFIG"
    package static let apiKeyVariable = "SLUICE_CTL_API_KEY"
    private static let otherVariables = [configurationVariable, apiKeyVariable, "SLUICE_OUTPUT", "SLUICE_ASSERTIONS"]

    /// The tree with the `EMQX_…` variables applied, and then the `SLUICE_…` ones. A key of the file that differs only in case,
    /// or in `-` for `_`, is the one meant, so that `listeners.tcp.my-name` can be reached.
    static func apply(
        _ variables: [String: String], to root: YAMLNode, fields: FieldSet, _ problems: inout [ConfigProblem]
    ) -> YAMLNode {
        func sorted(_ prefix: String) -> [(key: String, value: String)] {
            variables.filter { $0.key.hasPrefix(prefix) && !isOfKubernetes($0.key, $0.value) }
                .sorted { isBefore($0.key, $1.key) }
        }
        var emqx = EMQXVariables(root, fields: fields)
        // EMQX's own paths begin with this variable.
        let folder = "EMQX_ETC_DIR"
        for (name, text) in sorted(EMQXVariables.prefix) where name != folder {
            emqx.apply(name, text.replacing("${\(folder)}", with: variables[folder] ?? "etc"))
        }
        problems += emqx.problems
        var root = emqx.root
        for (name, text) in sorted(prefix) where !otherVariables.contains(name) {
            let source = SourceFile(name: name, text: text, isVariable: true)
            let override = Override(path: path(name.dropFirst(prefix.count)), value: value(source, text))
            if let problem = override.erasesAccessSetting(in: root) { problems.append(problem) }
            root = override.applied(to: root)
        }
        return root
    }

    /// Elements of a list by their numbers: the tenth one comes behind the second one.
    private static func isBefore(_ one: String, _ other: String) -> Bool {
        let words = (one.split(separator: "_"), other.split(separator: "_"))
        guard let (left, right) = zip(words.0, words.1).first(where: { $0 != $1 }) else {
            // As in EMQX, `EMQX_NODE_NAME` comes after `EMQX_NODE__NAME` and wins.
            return words.0.count == words.1.count ? one > other : words.0.count < words.1.count
        }
        switch (Int(left), Int(right)) {
        case (let left?, let right?): return left < right
        case (nil, nil): return left < right
        case (let number, _): return number != nil
        }
    }

    /// Whether it tells where a service is whose name begins with `sluice` or `emqx`: each container of its namespace has such variables.
    private static func isOfKubernetes(_ name: String, _ value: String) -> Bool {
        guard !name.contains("__") else { return false }
        return name.hasSuffix("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
            || name.hasSuffix("_PORT") && value.prefixMatch(of: /(tcp|udp|sctp):\/\//) != nil
            || name.firstMatch(of: /_PORT_[0-9]+_(TCP|UDP|SCTP)/) != nil
    }

    /// The keys in a variable's name, without its prefix: `MQTT__MAX_INFLIGHT` is `mqtt`, `max_inflight`.
    static func path(_ name: Substring) -> [String] {
        let parts = name.lowercased().split(separator: "_", omittingEmptySubsequences: false)
        var keys: [String] = [""]
        var index = 0
        while index < parts.count {
            if index > 0, parts[index].isEmpty, index + 1 < parts.count {
                index += 1
                keys.append(String(parts[index]))
            } else {
                keys[keys.count - 1] += (index == 0 ? "" : "_") + parts[index]
            }
            index += 1
        }
        return keys
    }

    /// YAML where the text is YAML; a text that YAML would cut or refuse (`a #b`, `[::1]:1883`) is taken as it stands.
    static func value(_ source: SourceFile, _ text: String) -> YAMLNode {
        let start = SourcePosition(line: 1, column: 1)
        let plain = YAMLNode(
            .scalar(text), style: .plain, source: source, start: start,
            end: SourcePosition(line: 1, column: text.unicodeScalars.count + 1))
        let parsed = YAMLParser.parse(source)
        guard parsed.problems.isEmpty, parsed.documents.count == 1 else { return plain }
        let node = parsed.documents[0]
        return node.kind == .scalar && node.style == .plain && node.text != text ? plain : node
    }
}

import ConfigSchema

/// Finds what would let an object that comes through the API use the host's keys or environment.
enum HostAccess {
    private static let fileKeys: Set = ["cacertfile", "certfile", "keyfile"]
    private static let sqlKeys: Set = ["sql", "when", "success_when", "retry_when"]

    /// - Parameter node: with its references resolved.
    static func problems(in node: YAMLNode, key: String = "") -> [ConfigProblem] {
        guard let text = node.text else {
            return (node.entries ?? []).flatMap { problems(in: $0.value, key: $0.name) }
                + (node.items ?? []).flatMap { problems(in: $0, key: key) }
        }
        if fileKeys.contains(key),
            !text.utf8.starts(with: "certs/".utf8)
                || text.utf8.split(separator: UInt8(ascii: "/")).contains(where: { $0.elementsEqual("..".utf8) })
        {
            return [
                node.problem(
                    .badValue, "through the API, \(key) must be under certs/",
                    hint:
                        "that is a folder beside the configuration file; for another place, use a rule file on the node"
                )
            ]
        }
        guard sqlKeys.contains(key), text.lowercased().utf8.firstRange(of: "getenv".utf8) != nil else { return [] }
        return [node.problem(.badValue, "through the API, SQL cannot use getenv", hint: "use a rule file on the node")]
    }
}

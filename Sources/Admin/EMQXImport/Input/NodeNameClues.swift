/// What the inputs tell of the name that EMQX runs with, which is part of the `$SYS` topics.
/// [EMQX bin/emqx, docker-entrypoint.sh]
struct NodeNameClues {
    /// That of the node that wrote the export.
    var exported: String?
    /// Nil without a Compose file.
    var container: (hostName: String?, address: String?)?
    /// Whether a variable sets `node.name`. Otherwise a container's start script overrides the files.
    var isVariable = false

    /// - Parameters:
    ///   - written: `node.name`.
    ///   - prefix: `EMQX_NAME`.
    /// - Returns: also what stands after the `@` in EMQX, if the inputs do not show that.
    func name(written: String?, prefix: String?) -> (name: String, unknownHost: String?) {
        let isOverridden = container != nil && !isVariable
        guard let written, !isOverridden else {
            if let exported { return (exported, nil) }
            if let address = container?.address { return ("\(prefix ?? "emqx")@\(address)", nil) }
            let name = written.flatMap { $0.contains("@") ? $0 : nil } ?? "\(prefix ?? "emqx")@127.0.0.1"
            return (name, container == nil ? nil : "its container's IP address")
        }
        guard !written.contains("@") else { return (written, nil) }
        if let exported, exported.hasPrefix(written + "@") { return (exported, nil) }
        guard let host = container?.hostName else { return (written + "@127.0.0.1", "its machine's host name") }
        return ("\(written)@\(host.prefix { $0 != "." })", nil)
    }
}

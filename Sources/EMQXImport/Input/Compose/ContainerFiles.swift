import ConfigSchema
import EMQXSyntax

/// The files that a Compose service mounts, by their paths in the container.
struct ContainerFiles: Sendable {
    enum Source: Sendable {
        case host(String)
        case content([UInt8])
        /// A named volume, whose files cannot be read from here.
        case volume
    }

    /// What EMQX reads without being told.
    private static let configurationFiles = [
        "etc/base.hocon", "data/configs/cluster.hocon", "etc/emqx.conf", "data/configs/cluster-override.conf",
        "data/configs/local-override.conf",
    ]

    private var mounts: [[Substring]: Source] = [:]

    mutating func mount(_ source: Source, at path: String) { mounts[Self.names(path)] = source }

    func isMounted(_ path: String) -> Bool { mount(of: path) != nil }

    /// An environment in which the container's paths lead to the mounted files.
    func environment(over host: Environment) -> Environment {
        var variables = host.variables
        variables["EMQX_ETC_DIR"] = ComposeService.home + "/etc"
        return Environment(variables: variables) { path in
            switch mount(of: path) {
            case (.host(let root), let rest)?: host.readFile(([root[...]] + rest).joined(separator: "/"))
            case (.content(let bytes), [])?: bytes
            case nil: host.readFile(path)
            default: nil
            }
        }
    }

    /// The mounted configuration files.
    /// - Throws: if one of them, or the access list, is mounted and cannot be read.
    func inputs(in environment: Environment) throws -> [InputFile] {
        for name in Self.configurationFiles + ["etc/acl.conf"] {
            let path = "\(ComposeService.home)/\(name)"
            guard case .host(let file)? = mounts[Self.names(path)], environment.readFile(path) == nil else { continue }
            throw ImportFailure(
                .missingInput, "the file is mounted at \(path) and cannot be read",
                hint: "create it, or remove the mount",
                file: file)
        }
        return Self.configurationFiles.map { "\(ComposeService.home)/\($0)" }.filter(isMounted).compactMap { path in
            environment.readFile(path).map { InputFile(path: path, bytes: $0) }
        }
    }

    /// The innermost mount that has the path, and the names below it.
    private func mount(of path: String) -> (source: Source, rest: [Substring])? {
        guard path.hasPrefix("/") else { return nil }
        let names = Self.names(path)
        for count in names.indices.reversed().map({ $0 + 1 }) {
            if let source = mounts[Array(names[..<count])] { return (source, Array(names[count...])) }
        }
        return nil
    }

    private static func names(_ path: String) -> [Substring] {
        path.split(separator: "/").reduce(into: []) { names, name in
            if name == ".." { _ = names.popLast() } else if name != "." { names.append(name) }
        }
    }
}

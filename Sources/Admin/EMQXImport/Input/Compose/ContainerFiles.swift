import ConfigSchema
import EMQXSyntax

/// The files that a Compose service mounts or that its Dockerfile copies, by their paths in the container.
struct ContainerFiles: Sendable {
    enum Source: Sendable {
        case host(String)
        case content([UInt8])
        /// A named volume, or an external config or secret.
        case unreadable
    }

    /// A file or folder that a Dockerfile adds. Unlike a mount, a folder hides nothing.
    struct Copy: Sendable {
        let from: String
        let to: String
    }

    static let home = "/opt/emqx"

    /// What EMQX reads without being told, from the lowest precedence to the highest.
    static let configurationFiles = [
        "etc/base.hocon", "data/configs/cluster.hocon", "etc/emqx.conf", "data/configs/cluster-override.conf",
        "data/configs/local-override.conf",
    ]

    /// Later ones override earlier ones.
    var imageFiles: [Copy] = []
    private var mounts: [[Substring]: Source] = [:]

    /// Whether the official image has a folder at this path.
    static func isImageFolder(_ path: String) -> Bool {
        ["", "/etc", "/etc/certs", "/data", "/data/configs"].contains { names(home + $0) == names(path) }
    }

    mutating func mount(_ source: Source, at path: String) { mounts[Self.names(path)] = source }

    func isMounted(_ path: String) -> Bool { mount(of: path) != nil }

    /// Whether a mount or the Dockerfile decides what is at a path.
    func isReplaced(_ path: String) -> Bool { isMounted(path) || copiedFile(at: path) != nil }

    /// Where the host has a file of the container, or would have it.
    func hostPath(of path: String) -> String? {
        guard let (source, rest) = mount(of: path) else { return copiedFile(at: path) }
        guard case .host(let root) = source else { return nil }
        return ([root[...]] + rest).joined(separator: "/")
    }

    /// Whether a mount may have a file at this path that cannot be read from here. Only a folder that can be read shows that
    /// the file is absent.
    func hides(_ path: String, from environment: Environment) -> Bool {
        guard isMounted(path), environment.readFile(path) == nil else { return false }
        guard let file = hostPath(of: path) else { return true }
        return FileKind(of: file) != nil || FileKind(of: InputFile(path: file, bytes: []).folder) != .folder
    }

    /// An environment in which the container's paths lead to the mounted files.
    func environment(over host: Environment) -> Environment {
        var variables = host.variables
        variables["EMQX_ETC_DIR"] = Self.home + "/etc"
        return Environment(variables: variables) { path in
            if case (.content(let bytes), [])? = mount(of: path) { return bytes }
            return hostPath(of: path).map(host.readFile) ?? (isMounted(path) ? nil : host.readFile(path))
        }
    }

    /// The configuration files that the container has instead of the official image's.
    /// - Throws: if one of them, or the access list, is mounted and cannot be read.
    func inputs(in environment: Environment) throws -> [InputFile] {
        for name in Self.configurationFiles + ["etc/acl.conf"] {
            let path = "\(Self.home)/\(name)"
            guard case .host(let file)? = mounts[Self.names(path)], environment.readFile(path) == nil else { continue }
            throw ImportFailure(
                .missingInput, "the file is mounted at \(path) and cannot be read",
                hint: "create it, or remove the mount",
                file: file)
        }
        let paths = Self.configurationFiles.map { "\(Self.home)/\($0)" }
        return paths.filter(isReplaced).compactMap { path in
            environment.readFile(path).map { InputFile(path: path, bytes: $0) }
        }
    }

    private func copiedFile(at path: String) -> String? {
        guard path.hasPrefix("/") else { return nil }
        let names = Self.names(path)
        return imageFiles.reversed().lazy.filter { names.starts(with: Self.names($0.to)) }
            .map { ([$0.from[...]] + names.dropFirst(Self.names($0.to).count)).joined(separator: "/") }
            .first { FileKind(of: $0) != nil }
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

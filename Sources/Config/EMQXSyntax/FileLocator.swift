package import ConfigSchema

/// Finds a file that EMQX's configuration names, also when the inputs were copied from another machine or a container.
package struct FileLocator {
    private let folders: [String]
    private let environment: Environment

    package init(inputs: [String], environment: Environment) {
        self.environment = environment
        folders = inputs.map { InputFile(path: $0, bytes: []).folder }
    }

    /// Tries the path itself, then ever shorter ends of it in the inputs' folders and the two folders above them.
    /// - Parameter byNameAlone: whether a file of that name directly beside an input counts.
    package func find(_ written: String, byNameAlone: Bool = true) -> InputFile? {
        for candidate in candidates(written, byNameAlone: byNameAlone) {
            if let bytes = environment.readFile(candidate) { return InputFile(path: candidate, bytes: bytes) }
        }
        return nil
    }

    /// Also true for a file that cannot be read, such as a dangling link.
    package func exists(_ written: String) -> Bool {
        find(written) != nil || candidates(written, byNameAlone: true).contains { FileKind(of: $0) != nil }
    }

    private func candidates(_ written: String, byNameAlone: Bool) -> [String] {
        let path = written.replacing("${EMQX_ETC_DIR}", with: environment.variables["EMQX_ETC_DIR"] ?? "etc")
        guard path.utf8.count < 4096, !path.utf8.contains(0) else { return [] }
        var candidates = path.hasPrefix("/") ? [path] : []
        let names = path.split(separator: "/")
        for start in names.indices where start < names.count - 1 || byNameAlone {
            let end = names[start...].joined(separator: "/")
            let steps = start < names.count - 1 ? ["", "../", "../../"] : [""]
            candidates += steps.flatMap { step in folders.map { $0 + step + end } }
        }
        return candidates
    }
}

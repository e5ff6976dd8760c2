import ConfigSchema
import EMQXSyntax

/// Finds the `acl.conf` of a file source. A list that is missing is never replaced by another: EMQX's dashboard saves its
/// list as `data/authz/acl.conf`, and leaves `etc/acl.conf` unused.
struct AccessListFinder {
    /// EMQX reads this file unless its configuration says otherwise.
    static let defaultPath = "${EMQX_ETC_DIR}/acl.conf"

    /// Whether the deployment has its own list at the default path, even if it cannot be read.
    let replacesDefault: Bool
    private let files: InputFiles
    /// The lists among the inputs that no source has used yet.
    private(set) var unused: [SourceFile]

    init(_ input: EMQXInput) {
        files = input.files
        unused = input.accessLists
        replacesDefault = files.replaces(etcFile: "acl.conf", countsUnreadMounts: !input.unread.areEmpty)
    }

    /// The folder and the name of a path, under which a copy beside the inputs is found.
    static func end(of path: String) -> String { path.split(separator: "/").suffix(2).joined(separator: "/") }

    mutating func take(_ path: String) throws -> SourceFile? {
        let end = Self.end(of: path)
        if let index = unused.firstIndex(where: { ("/" + $0.name).hasSuffix("/" + end) }) {
            return unused.remove(at: index)
        }
        let isDefault = [Self.defaultPath, "etc/acl.conf", "emqx/acl.conf", "acl.conf", "./acl.conf"].contains(end)
        if isDefault, !unused.isEmpty { return unused.removeFirst() }
        let name = InputFile(path: path, bytes: []).name
        if let found = files.findOriginal(path, byNameAlone: isDefault || name != "acl.conf") {
            let list = try found.text()
            unused.removeAll { $0.bytes == list.bytes }
            return list
        }
        return unused.firstIndex { isCopy(InputFile(path: $0.name, bytes: []), named: name) }.map {
            unused.remove(at: $0)
        }
    }

    /// Whether an input has that name, and is not one of EMQX's two lists.
    private func isCopy(_ input: InputFile, named name: String) -> Bool {
        guard input.name == name else { return false }
        let isInOwnFolder = ["etc", "authz"].contains(input.folder.split(separator: "/").last)
        return name != "acl.conf" || !isInOwnFolder && files.environment.readFile(input.folder + "emqx.conf") == nil
    }
}

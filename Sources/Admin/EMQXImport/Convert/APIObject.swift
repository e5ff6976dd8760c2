import EMQXSyntax

/// A converted object in the form in which the API stores it: with its secrets instead of their files. [ADR-0025]
struct APIObject {
    /// What becomes of the files of `ssl`.
    enum Certificates {
        /// As in authenticators and authorization sources.
        case inline
        /// The only place from which the API's connectors may read them.
        case underCerts
    }

    private(set) var value = Setting.map()
    /// The certificates that it names.
    private(set) var files: [OutputFile] = []
    /// The paths of the files that it no longer uses.
    private var replaced: [String] = []
    private let certificates: Certificates
    private let context: ImportContext

    static let editableRoots = [
        "rule_engine.rules.", "connectors.", "actions.", "sources.", "bridges.", "authentication.",
        "authorization.sources.", "message_transformation.transformations.",
    ]

    /// A secret that is masked, binary or looks like a reference stays in its file, which the API's objects cannot use.
    init(_ converted: Setting, certificates: Certificates, _ context: ImportContext) {
        self.certificates = certificates
        self.context = context
        value = embedding(converted, key: "")
    }

    /// Takes the replaced files out of the output.
    /// - Parameter object: its name in the report.
    func accept(as object: String) {
        context.files = context.files.filter { !replaced.contains($0.path) } + files
        for path in replaced { context.report.removeNotes(of: object, naming: path) }
    }

    /// Tells at the top of the report how the objects that EMQX's dashboard and API have stored can stay editable.
    static func adviseOption(_ context: ImportContext) {
        let hasStored = context.report.report.items.contains { item in
            !item.status.isLeftOut && editableRoots.contains(where: item.object.hasPrefix)
                && item.source?.contains(/(?:cluster\.hocon|-override\.conf|\.json):[0-9:]+$/) == true
        }
        guard hasStored else { return }
        context.report.report.notices.append(
            "The rules, actions, authenticators and other objects of EMQX's dashboard and API are written to files, so they are "
                + "read-only there. To keep them editable, import with --editable.")
    }

    private mutating func embedding(_ value: Setting, key: String) -> Setting {
        var result = value
        for (key, member) in value.entries { result[key] = embedding(member, key: key) }
        result.items = value.items.map { embedding($0, key: key) }
        if ["certfile", "keyfile", "cacertfile"].contains(key), let file = file(at: value.text) {
            replaced.append(file.path)
            guard certificates == .underCerts else { return .text(String(decoding: file.bytes, as: UTF8.self)) }
            let path = "certs/" + file.path.trimmingPrefix(/\w+\//)
            files.append(OutputFile(path: path, bytes: file.bytes, isSecret: file.isSecret))
            return .text(path)
        }
        guard value.text.contains("${file:") else { return result }
        result.text = value.text.replacing(/\$\{file:([^}]+)\}/) { match -> String in
            guard let file = file(at: String(match.1)), var secret = String(validating: file.bytes, as: UTF8.self),
                !secret.isEmpty, !Draft.hasLoadTimeReference(secret)
            else { return String(match.0) }
            if secret.last == "\n" || secret.last == "\r\n" { secret.removeLast() }
            replaced.append(file.path)
            return secret
        }
        return result
    }

    private func file(at path: String) -> OutputFile? {
        let relative = String(path.trimmingPrefix(context.folder + "/"))
        return context.files.first { $0.path == relative }
    }
}

import ConfigSchema
import EMQXSyntax

/// Moves secrets and certificates out of the YAML, into files of the output folder.
extension Draft {
    func externalize(_ value: Setting, _ field: any ConfigField, at path: String) -> Setting? {
        if field.isSecret { return value.isBlank ? nil : .text(secret(value.text, named: field.name)) }
        switch field.name {
        case "certfile", "keyfile", "cacertfile":
            guard let bytes = pem(value, at: path) else { return nil }
            return .text(attach(bytes, named: field.name, suffix: ".pem", isSecret: Self.holdsPrivateKey(bytes)))
        case "public_key": return pem(value, at: path).map { .text(String(decoding: $0, as: UTF8.self)) }
        case "headers", "body":
            return value.kind == .map ? movingSecrets(ofMembers: value) : movingSecrets(ofJSON: value)
        case "url", "path", "endpoint": return .text(movingSecrets(ofQuery: value.text))
        default: return value
        }
    }

    /// Adds a file to the output.
    /// - Returns: the path by which the YAML names it.
    func attach(_ bytes: [UInt8], named name: String, suffix: String = "", isSecret: Bool) -> String {
        let owner = object.split(separator: ".").suffix(3).joined(separator: "-")
        let path = (isSecret ? "secrets/" : "certs/") + context.fileNames.make(from: "\(owner)-\(name)") + suffix
        files.append(OutputFile(path: path, bytes: bytes, isSecret: isSecret))
        return usesAbsolutePaths ? "\(context.folder)/\(path)" : path
    }

    /// - Returns: the reference that replaces the secret.
    private func secret(_ text: String, named name: String) -> String {
        var bytes = Array(text.utf8) + [0x0A]
        if text.hasPrefix("file://") {
            let file = context.input.files.find(String(text.dropFirst(7)))
            if file == nil { blockers.append(Self.notFound(text, name)) }
            bytes = file?.bytes ?? []
        }
        let isMasked = text.contains(Setting.mask)
        let path = attach(isMasked ? [] : bytes, named: name, isSecret: true)
        let shown = files.last?.path ?? path
        if isMasked { missingSecrets.append(shown) } else { changes.append("The value of \(name) is in \(shown).") }
        return "${file:\(path)}"
    }

    private func movingSecrets(ofMembers map: Setting) -> Setting {
        var result = map
        for (name, value) in map.entries where !value.text.isEmpty && !value.text.contains("${") {
            guard CredentialName.isOne(name) || value.text == Setting.mask else { continue }
            result[name] = .text(secret(value.text, named: name))
        }
        return result
    }

    private func movingSecrets(ofQuery url: String) -> String {
        guard let start = url.firstIndex(of: "?") else { return url }
        let parameters = url[start...].dropFirst().split(separator: "&", omittingEmptySubsequences: false).map { text in
            let pair = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard pair.count == 2, CredentialName.isOne(pair[0]), !pair[1].contains("${") else { return String(text) }
            return "\(pair[0])=\(secret(pair[1], named: pair[0]))"
        }
        return url[...start] + parameters.joined(separator: "&")
    }

    /// In a text template, the strings of members such as `"token": "…"`. A member called `key` is usually data.
    private func movingSecrets(ofJSON body: Setting) -> Setting {
        guard body.kind == .text else { return body }
        var parts = body.text.split(separator: "\"", omittingEmptySubsequences: false).map(String.init)
        for index in parts.indices.dropFirst(2).dropLast() {
            let (name, value) = (parts[index - 2], parts[index])
            guard parts[index - 1].filter({ !$0.isWhitespace }) == ":", name != "key", CredentialName.isOne(name),
                !value.isEmpty, !value.contains("${")
            else { continue }
            parts[index] = secret(value, named: name)
        }
        return .text(parts.joined(separator: "\""))
    }

    private func pem(_ value: Setting, at path: String) -> [UInt8]? {
        if value.text.contains("-----BEGIN") { return Array(value.text.utf8) }
        guard let file = context.input.files.find(value.text) else {
            // Text of several lines is damaged key material, not a path to show.
            blockers.append(Self.notFound(value.text.contains(where: \.isNewline) ? "…" : value.text, path))
            return nil
        }
        guard file.bytes.contains("-----BEGIN".utf8) else {
            blockers.append("The file \(file.path) of \(path) is not PEM.")
            return nil
        }
        changes.append("The file of \(path) is copied from \(file.path).")
        return file.bytes
    }

    private static func holdsPrivateKey(_ pem: [UInt8]) -> Bool { pem.contains("PRIVATE KEY-----".utf8) }

    static func notFound(_ file: String, _ key: String) -> String {
        "The file \(file) of \(key) cannot be read. Copy it beside the input, and import again."
    }
}

/// The file of `api_key.bootstrap_file`: lines of `key:secret[:role]`. Blank lines and those that begin with `#` are skipped.
package enum APIKeyFile {
    /// It is valid on the nodes that have the file.
    package struct Key: Sendable {
        package let account: Account
        /// `file:line`.
        package let origin: String
        package let line: Int
    }

    package static let maxBytes = 1 << 20

    /// - Parameters:
    ///   - path: names the file in errors.
    ///   - now: seconds since 1970.
    package static func parse(_ bytes: [UInt8], path: String, now: Int64) throws(AccessFailure) -> [Key] {
        guard bytes.count <= maxBytes else { throw AccessFailure("\(path) is larger than 1 MiB") }
        guard let text = String(validating: bytes.trimmingPrefix([0xEF, 0xBB, 0xBF]), as: UTF8.self), !bytes.contains(0)
        else { throw AccessFailure("api_key.bootstrap_file: \(path) is not UTF-8; save it as UTF-8") }
        var keys: [Key] = []
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let parts = line.split(separator: ":", omittingEmptySubsequences: false).map(trimmed)
            guard parts != [""], !parts[0].hasPrefix("#") else { continue }
            let origin = "\(path):\(index + 1)"
            guard (2...3).contains(parts.count), !parts.contains(""),
                let role = parts.count == 3 ? Role(rawValue: parts[2].lowercased()) : .administrator
            else {
                throw AccessFailure(
                    "\(origin): write key:secret, or key:secret:role with administrator, viewer or publisher")
            }
            if let first = keys.first(where: { $0.account.key == parts[0] }) {
                throw AccessFailure("\(origin): this key is already defined at \(first.origin); remove one of them")
            }
            guard keys.count < AccountTable.maxAccounts else {
                throw AccessFailure("\(origin): the file has more than \(AccountTable.maxAccounts) keys")
            }
            let (account, _) = Account.apiKey(
                "from_bootstrap_file_\(parts[0])", credentials: (parts[0], parts[1]), role: role, description: origin,
                now: now)
            keys.append(Key(account: account, origin: origin, line: index + 1))
        }
        return keys
    }

    private static func trimmed(_ text: Substring) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}

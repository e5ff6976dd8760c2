import Buffers
import ConfigSchema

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
        let text: TextFile
        do { text = try TextFile(bytes) } catch { throw AccessFailure("api_key.bootstrap_file: \(path): \(error)") }
        var keys: [Key] = []
        for line in text.lines {
            let parts = line.text.split(separator: ":", omittingEmptySubsequences: false).map {
                String($0.trimmingWhitespace)
            }
            guard parts != [""], !parts[0].hasPrefix("#") else { continue }
            let origin = "\(path):\(line.number)"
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
            keys.append(Key(account: account, origin: origin, line: line.number))
        }
        return keys
    }
}

import JSONTree

/// The values of one user in a CSV row or a JSON object.
struct UserFields {
    enum Column: String, CaseIterable {
        case userID = "user_id"
        case username
        case password
        case passwordHash = "password_hash"
        case salt
        case isSuperuser = "is_superuser"

        /// Letter case, spaces, hyphens and underscores do not matter: `User ID` is `user_id`.
        init?(title: String) {
            let letters = title.lowercased().filter { $0.isLetter || $0.isNumber }
            guard let column = Self.byLetters[letters] else { return nil }
            self = column
        }

        private static let byLetters = Dictionary(
            uniqueKeysWithValues: allCases.map { ($0.rawValue.filter(\.isLetter), $0) } + [("superuser", .isSuperuser)])
    }

    private var values: [Column: String] = [:]

    init(_ values: [Column: String]) { self.values = values }

    init(_ json: JSONValue) throws(AccessFailure) {
        for (key, value) in json.members ?? [:] {
            guard let column = Column(title: key) else { continue }
            guard values[column] == nil else { throw AccessFailure("\"\(column.rawValue)\" appears twice") }
            switch value {
            case .null: continue
            case .string(let text): values[column] = text
            case .integer(let number): values[column] = "\(number)"
            case .boolean(let flag) where column == .isSuperuser: values[column] = "\(flag)"
            default: throw AccessFailure("\"\(column.rawValue)\" must be a string")
            }
        }
    }

    func user(_ content: UserFile.Content) throws(AccessFailure) -> UserFile.User {
        let id = try required(values[.userID] == nil && values[.username] != nil ? .username : .userID)
        guard id.escaped == id else { throw AccessFailure("the user name contains a control character; remove it") }
        return (id, UserRecord(hash: try hash(content), isSuperuser: try isSuperuser()))
    }

    private func hash(_ content: UserFile.Content) throws(AccessFailure) -> PasswordHash {
        switch content {
        case .plain(let algorithm):
            if let hash = algorithm.hash(try required(.password).bytes) { return hash }
            throw AccessFailure("the password has a character that the configured algorithm does not accept")
        case .hash(let algorithm):
            if let hash = algorithm.imported(hash: try required(.passwordHash), salt: values[.salt] ?? "") {
                return hash
            }
            throw AccessFailure("the hash does not match the configured algorithm; check password_hash_algorithm")
        }
    }

    private func required(_ column: Column) throws(AccessFailure) -> String {
        if let value = values[column], !value.isEmpty { return value }
        let missing = "\"\(column.rawValue)\" is missing"
        let mode =
            switch column {
            case .password where values[.password] == nil && values[.passwordHash] != nil: "hash"
            case .passwordHash where values[.passwordHash] == nil && values[.password] != nil: "plain"
            default: throw AccessFailure(missing)
            }
        throw AccessFailure(
            "\(missing); read this file with \"sluice ctl users import <File> \(mode)\" or \"bootstrap_type: \(mode)\"")
    }

    private func isSuperuser() throws(AccessFailure) -> Bool {
        switch values[.isSuperuser]?.trimmingWhitespace.lowercased() {
        case "true", "yes", "1": return true
        case "false", "no", "0", "", nil: return false
        default: throw AccessFailure("\"is_superuser\" must be true or false")
        }
    }
}

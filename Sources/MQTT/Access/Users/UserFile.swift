import ConfigSchema
import JSONTree

/// Files with users: mosquitto_passwd's lines, EMQX's CSV and JSON, and what ``UserStore`` writes.
///
/// A line that can't be read makes the whole file unusable: who edits it would think that its users are refused or let
/// in by what stands there. [CVE-2018-12551]
package enum UserFile {
    /// What the password column holds where the format does not say.
    package enum Content: Sendable, Equatable {
        case plain(PasswordAlgorithm)
        case hash(PasswordAlgorithm)
    }

    package typealias User = (id: String, user: UserRecord)

    /// - Throws: the first line that can't be read, by its number; never a password or hash.
    package static func parse(_ bytes: [UInt8], content: Content) throws(AccessFailure) -> [User] {
        let text: TextFile
        do { text = try TextFile(bytes) } catch { throw AccessFailure(error.description) }
        let first = text.bytes.first { $0 > UInt8(ascii: " ") }
        let mayBeJSON = first == UInt8(ascii: "[") || first == UInt8(ascii: "{")
        if mayBeJSON, let file = JSONValue(text.bytes) { return try json(file, content) }
        if let table = try UserTable(text) {
            return try users(table.rows, place: { "line \($0.line)" }) { row throws(AccessFailure) in
                try table.fields(of: row).user(content)
            }
        }
        guard !mayBeJSON else { throw AccessFailure("it is not valid JSON; check its commas, quotes and brackets") }
        return try mosquitto(text)
    }

    private static func mosquitto(_ text: TextFile) throws(AccessFailure) -> [User] {
        let lines = text.lines.map { (number: $0.number, text: $0.text.trimmingWhitespace) }
            .filter { !$0.text.isEmpty && !$0.text.hasPrefix("#") }
        return try users(lines, place: { "line \($0.number)" }) { line throws(AccessFailure) in
            if let colon = line.text.firstIndex(of: ":"), colon != line.text.startIndex,
                let hash = PasswordHash(text: String(line.text[line.text.index(after: colon)...].trimmingWhitespace))
            {
                return (String(line.text[..<colon].trimmingWhitespace), UserRecord(hash: hash))
            }
            let expected = "expected \"user:$7$…\" as mosquitto_passwd writes it"
            guard line.number == lines.first?.number else { throw AccessFailure(expected) }
            throw AccessFailure("\(expected), or a CSV header with user_id and password or password_hash")
        }
    }

    private static func json(_ file: JSONValue, _ content: Content) throws(AccessFailure) -> [User] {
        let exported = file["users"]?.items
        guard let items = exported ?? file.items else {
            throw AccessFailure("it is neither a JSON list nor an object with \"users\"")
        }
        return try users(items.enumerated(), place: { "entry \($0.offset + 1)" }) { item throws(AccessFailure) in
            guard exported != nil else { return try UserFields(item.element).user(content) }
            guard let (id, user) = UserStore.user(item.element), !id.isEmpty else {
                throw AccessFailure("it is not a user in the format of sluice ctl users export")
            }
            return (String(decoding: id, as: UTF8.self), user)
        }
    }

    /// Reads one user from each entry, and refuses a name that occurs twice.
    private static func users<Entry>(
        _ entries: some Sequence<Entry>, place: (Entry) -> String, read: (Entry) throws(AccessFailure) -> User
    ) throws(AccessFailure) -> [User] {
        var users: [User] = []
        var seen: Set<[UInt8]> = []
        for entry in entries {
            do throws(AccessFailure) {
                let user = try read(entry)
                guard seen.insert(user.id.bytes).inserted else {
                    throw AccessFailure("the user \"\(user.id.escaped)\" is listed twice")
                }
                users.append(user)
            } catch { throw AccessFailure("\(place(entry)): \(error)") }
        }
        return users
    }
}

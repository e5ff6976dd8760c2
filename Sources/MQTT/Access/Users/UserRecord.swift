/// A user that the node or a password file knows.
package struct UserRecord: Sendable, Equatable {
    package var hash: PasswordHash
    package var isSuperuser: Bool

    package init(hash: PasswordHash, isSuperuser: Bool = false) {
        self.hash = hash
        self.isSuperuser = isSuperuser
    }

    /// A password that is configured to be kept as it is does not travel so.
    var withoutPassword: UserRecord {
        guard case .plain(let password) = hash, let hash = PasswordAlgorithm.standard.hash(password) else {
            return self
        }
        return UserRecord(hash: hash, isSuperuser: isSuperuser)
    }
}

extension [[UInt8]: UserRecord] {
    /// The hash of one of the users for the name of none: the same one each time, as nobody outside can foresee it.
    func decoy(for id: String) -> PasswordHash? {
        // A million users are not walked through.
        let some = values.prefix(64)
        guard !some.isEmpty else { return nil }
        return some[some.index(some.startIndex, offsetBy: Int(id.bytes.hashValue.magnitude % UInt(some.count)))].hash
    }
}

import Access
import Buffers
import ConfigSchema

/// The values of `${secret:NAME}`. All nodes of a cluster have them, and no operation returns one. [ADR-0064]
package enum SecretOperations {
    package struct Record: ControlMessage {
        package var name: String
        package var updatedAt: String
        package var updatedBy: String
        /// Such as `rule:alert`, `webhook:crm` or `connector:http:hooks`.
        package var usedBy: [String]
    }

    package struct SetRequest: ControlMessage {
        package var name: String
        package var value: String

        package init(name: String, value: String) {
            self.name = name
            self.value = value
        }
    }

    static let all: [any AnyControlOperation] = [list, set, delete]

    package static let list = ControlOperation<Empty, [Record]>.query("secrets.list") { plane, _, _ in
        let users = plane.rules.editor.secretUsers
        return plane.access.access.secretTable.secrets.sorted { $0.key < $1.key }.map { name, secret in
            Record(
                name: name, updatedAt: Timestamp.rfc3339(milliseconds: Int64(clamping: secret.updatedAt) &* 1000),
                updatedBy: secret.updatedBy, usedBy: users[name] ?? [])
        }
    }

    /// Creates a secret or replaces its value, and returns once this node's rules use it.
    package static let set = ControlOperation<SetRequest, Done>.change("secrets.set", audit: { audited($0.name) }) {
        plane, caller, request in
        try SecretTable.check(request.name, request.value)
        try plane.rules.editor.checkSecret(request.name, value: request.value)
        let secret = StoredSecret(
            value: request.value, updatedAt: Int(plane.node.runtime.unixSeconds),
            updatedBy: caller.signature(local: "sluice ctl"))
        try plane.access.change(secret: .set(request.name, secret))
        return Done(note: plane.rules.applySecrets().map { "the rule files are refused: \($0)" })
    }

    package static let delete = ControlOperation<Target, Done>.change("secrets.delete", audit: { audited($0.id) }) {
        plane, _, target in
        if plane.access.access.secretTable.secrets[target.id] != nil,
            let users = plane.rules.editor.secretUsers[target.id]
        {
            let more = users.count > maxNamedUsers ? " and \(users.count - maxNamedUsers) more" : ""
            throw ControlError(
                .conflict,
                "the secret \(target.id) is used by \(users.prefix(maxNamedUsers).joined(separator: ", "))\(more)\nNext: remove ${secret:\(target.id)} there first"
            )
        }
        try plane.access.change(secret: .remove(target.id))
        plane.rules.applySecrets()
        return Done()
    }

    private static let maxNamedUsers = 20

    /// An invalid name may be a value in the wrong place.
    private static func audited(_ name: String) -> String { SecretSource.isValid(name: name) ? name : "" }
}

import Access
import EMQXSyntax
import NodeConfig

/// Decides whether `dashboard.default_password` still is the administrator's. EMQX uses it only to create that user.
struct FirstAdministrator {
    let context: ImportContext

    private static let saltBytes = 4

    /// Removes a password that must not log in.
    /// - Returns: whether its variable must not apply either.
    func prepare(_ dashboard: inout Setting, _ draft: Draft) -> Bool {
        guard let password = dashboard["default_password"]?.text else { return false }
        let advice = "Choose your own, or use the link that the node prints at startup."
        if [APISettings.publicPassword, Setting.mask].contains(password) {
            dashboard["default_password"] = nil
            draft.changes.append(
                "default_password is EMQX's public one or masked, and creates no administrator. \(advice)")
            return false
        }
        guard let reason = reasonToWithhold(password, dashboard) else { return false }
        dashboard["default_password"] = nil
        draft.changes.append("\(reason), so default_password creates no administrator. \(advice)")
        return true
    }

    private func reasonToWithhold(_ password: String, _ dashboard: Setting) -> String? {
        if dashboard["default_mfa"]?.kind == .map { return "EMQX also asks for a second factor" }
        if let table = context.input.tables[MnesiaTable.administrators], !table.isEmpty {
            let isCurrent = Self.accepts(table, dashboard["default_username"]?.text ?? "admin", password)
            return isCurrent ? nil : "The export shows that the password or its user was changed"
        }
        let unread = context.input.unread
        guard unread.mayHaveStoredSettings || context.input.hasUnreadDatabase && !unread.areEmpty else { return nil }
        context.report.add(
            "dashboard.default_password", .unknown,
            "An `emqx ctl data export` shows whether it is still the administrator's; --complete says that it is.",
            at: dashboard["default_password"]?.place)
        return "The password may have been changed in EMQX's dashboard"
    }

    /// Reports the export's dashboard users, unless the imported password creates the only one.
    func reportOthers(isImported: Bool) {
        guard let table = context.input.tables[MnesiaTable.administrators], !table.isEmpty else { return }
        if isImported, table.rowCount == 1 { return }
        context.report.add(table.object, .leftOut, Alternatives.forArchiveMember(MnesiaTable.administrators), at: nil)
    }

    /// False also if the table cannot be read. A row begins with the name, and the salt and SHA-256 of the password.
    private static func accepts(_ table: MnesiaTable, _ name: String, _ password: String) -> Bool {
        var accepts = false
        let read: Void? = try? table.forEachRow { row in
            guard row.first == .string(name), !row.contains(.string("viewer")),
                let stored = row.dropFirst().first.map(bytes)
            else { return }
            let hash = PasswordHash.digest(.sha256, Array(stored.prefix(saltBytes)) + Array(password.utf8))
            accepts = stored.dropFirst(saltBytes).elementsEqual(hash)
        }
        return read != nil && accepts
    }

    /// ``DiskLog`` gives a binary that is not UTF-8 as a list of numbers.
    private static func bytes(_ term: ErlangTerm) -> [UInt8] {
        switch term {
        case .string(let text): Array(text.utf8)
        case .list(let items): items.compactMap { if case .atom(let text) = $0 { UInt8(text) } else { nil } }
        default: []
        }
    }
}

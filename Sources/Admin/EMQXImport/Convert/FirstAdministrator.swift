import Access
import EMQXSyntax
import NodeConfig

/// Decides whether `dashboard.default_password` still is the administrator's. EMQX uses it only to create that user.
struct FirstAdministrator {
    let context: ImportContext
    /// The export's dashboard users that are imported; nil if it has none at all.
    let users: [Account]?

    /// Removes a password that must not log in.
    /// - Returns: whether its variable must not apply either.
    func prepare(_ dashboard: inout Setting, _ draft: Draft) -> Bool {
        guard let password = dashboard["default_password"]?.text else { return false }
        let advice =
            users?.contains { $0.role == .administrator } == true
            ? "The export's users log in as before."
            : "Choose your own, or use the link that the node prints at startup."
        if [APISettings.publicPassword, Setting.mask].contains(password) {
            dashboard["default_password"] = nil
            draft.changes.append(
                "default_password is EMQX's public one or masked, and creates no administrator. \(advice)")
            return false
        }
        let name = dashboard["default_username"]?.text ?? "admin"
        if users?.contains(where: { $0.name == name && $0.role == .administrator && $0.accepts(secret: password) })
            == true
        {
            dashboard["default_password"] = nil
            draft.changes.append("default_password is not written, since the export has its user.")
            return false
        }
        guard let reason = reasonToWithhold(dashboard) else { return false }
        dashboard["default_password"] = nil
        draft.changes.append("\(reason), so default_password creates no administrator. \(advice)")
        return true
    }

    private func reasonToWithhold(_ dashboard: Setting) -> String? {
        if dashboard["default_mfa"]?.kind == .map { return "EMQX also asks for a second factor" }
        if users != nil { return "The export shows that the password or its user was changed" }
        let unread = context.input.unread
        guard unread.mayHaveStoredSettings || context.input.hasUnreadDatabase && !unread.areEmpty else { return nil }
        context.report.add(
            "dashboard.default_password", .unknown,
            "An `emqx ctl data export` shows whether it is still the administrator's; --complete says that it is.",
            at: dashboard["default_password"]?.place)
        return "The password may have been changed in EMQX's dashboard"
    }
}

import EMQXSyntax

/// The parts of a deployment that may hold settings, and that the import cannot read. [ADR-0007]
///
/// While there is one, a setting that the input lacks is unknown rather than absent. A converter that asks for such a
/// setting writes the one that allows nothing.
final class UnreadParts {
    enum Reach {
        /// What EMQX's dashboard and API have stored. `emqx.conf` and variables override it.
        case storedSettings
        case anySetting
        /// A file that is there, and that the user did not name. `--complete` does not cover it.
        case unnamedFile
    }

    private struct Part {
        let object: String
        let reason: String
        let reach: Reach
        let place: Place?
    }

    /// Whether the user has declared that these parts hold no settings.
    let areEmpty: Bool
    private var parts: [Part] = []
    private var consequences: [String] = []

    init(areEmpty: Bool) { self.areEmpty = areEmpty }

    /// - Parameter reason: what cannot be read, and how to provide it.
    func add(_ object: String, _ reason: String, reach: Reach = .anySetting, at place: Place?) {
        parts.append(Part(object: object, reason: reason, reach: reach, place: place))
    }

    /// The report's name of the first part that may hold settings.
    var first: String? { parts.first(where: mayHaveSettings)?.object }

    /// Whether the files that EMQX ships with, such as `acl.conf`, may have been replaced.
    var mayReplaceFiles: Bool { !areEmpty && parts.contains { $0.reach == .anySetting } }

    /// Whether changes made in EMQX's dashboard, such as a new password, may be missing.
    var mayHaveStoredSettings: Bool { !areEmpty && parts.contains { $0.reach == .storedSettings } }

    private func mayHaveSettings(_ part: Part) -> Bool { !areEmpty || part.reach == .unnamedFile }

    /// Records what the output denies because a setting is unknown.
    func failClosed(_ consequence: String) { consequences.append(consequence) }

    func report(to builder: ReportBuilder) {
        for part in parts {
            if !mayHaveSettings(part) {
                builder.add(
                    part.object, .changed, "It is not read; --complete says that it has no settings.", at: part.place)
            } else {
                let advice = "Once the inputs have all its settings, import with --complete."
                builder.add(
                    part.object, .unknown, [part.reason] + (part.reach == .unnamedFile ? [] : [advice]), at: part.place)
            }
        }
        guard let first, !consequences.isEmpty else { return }
        let notice = "Access control may be in \(first), which was not read. "
        builder.report.notices.insert(notice + consequences.joined(separator: " "), at: 0)
    }
}

import EMQXSyntax
import NodeConfig

/// One object while it is converted. Its notes and files count only once it is accepted.
final class Draft {
    let object: String
    let context: ImportContext
    private let place: Place?
    private let wasEnabled: Bool
    /// Rule files refer to other files by absolute paths, since `sluice rules check` runs in any folder.
    let usesAbsolutePaths: Bool

    /// Whether programs will read it through the API, and expect it as EMQX had it.
    var keepsForm: Bool { context.isEditable && APIObject.editableRoots.contains(where: object.hasPrefix) }

    /// How the object differs from EMQX's.
    var changes: [String] = []
    /// The unsafe EMQX settings that the imported object keeps.
    var risks: [ImportReport.Risk] = []
    /// Why it cannot be imported.
    var blockers: [String] = []
    var keysWithoutEffect: [String] = []
    var files: [OutputFile] = []
    /// Files that the user must fill, because the input has only a mask of their secret.
    var missingSecrets: [String] = []
    private var omissions: [(key: String, reason: String, place: Place?)] = []

    init(_ object: String, _ source: Setting?, _ context: ImportContext, usesAbsolutePaths: Bool = false) {
        self.object = object
        self.context = context
        self.usesAbsolutePaths = usesAbsolutePaths
        place = source?.place
        wasEnabled = source?.isEnabled ?? true
    }

    var hasNotes: Bool { !changes.isEmpty || !omissions.isEmpty }

    /// Leaves out a key, without which the object still works.
    func omit(_ key: String, _ reason: String, at place: Place?) { omissions.append((key, reason, place)) }

    /// Loads a configuration that holds only this object; its errors become blockers.
    @discardableResult
    func validate(in configuration: Setting) -> BrokerConfiguration? {
        guard blockers.isEmpty else { return nil }
        var configuration = configuration
        // Whether a name is verified depends on the whole configuration, so ``ConfigurationConverter`` checks that.
        configuration["allow_unverified_names"] = .flag(true)
        let loaded = context.load(configuration: YAMLWriter.document(configuration), adding: files)
        blockers += loaded.problems.filter { $0.severity == .error }.map(\.sentence)
        return loaded.configuration
    }

    /// - Parameter disabling: why the object is written with `enable: false` although it was enabled.
    func accept(disabling: String? = nil) {
        var notes = (disabling.map { [$0] } ?? []) + changes
        let status: ImportReport.Status = disabling != nil ? .leftOut : changes.isEmpty ? .imported : .changed
        if !keysWithoutEffect.isEmpty {
            notes.append("No effect in Sluice: \(keysWithoutEffect.joined(separator: ", ")).")
        }
        context.report.add(object, status, notes, at: place)
        for (key, reason, place) in omissions { context.report.add("\(object).\(key)", .leftOut, reason, at: place) }
        if disabling == nil, wasEnabled { context.report.add(risks, to: object) }
        context.files += files
        if place != nil { context.usesInput = true }
    }

    /// Nothing is lost with an object that EMQX does not run, so it does not count as left out.
    func rejectUnlessDisabled(_ consequence: String? = nil) {
        guard !wasEnabled else { return reject(consequence) }
        context.report.add(object, .changed, ["It is disabled in EMQX, and is not written."] + blockers, at: place)
    }

    /// - Parameter consequence: what the output does instead.
    func reject(_ consequence: String? = nil) {
        context.report.add(object, .leftOut, blockers + (consequence.map { [$0] } ?? []), at: place)
    }
}

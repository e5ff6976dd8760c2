import Access
import EMQXSyntax
import NodeConfig

/// The converted entries of `authentication` or `authorization.sources`. The first entry with an opinion decides, so an
/// entry after a missing one could allow what the missing one denied. Such entries are written disabled.
///
/// `EMQX_…` variables address entries by number, so every entry keeps its position.
struct AccessChain {
    private let kind: ChainKind
    private(set) var entries: [Setting] = []
    /// The first enabled entry whose decisions the output lacks.
    private(set) var gap: (object: String, index: Int)?

    init(_ kind: ChainKind) { self.kind = kind }

    /// A disabled entry that allows nothing. It keeps the position of one that is not written.
    static func placeholder(for kind: ChainKind) -> Setting {
        var entry: Setting =
            kind == .authentication
            ? .map(["mechanism": .text("password_based"), "backend": .text("built_in_database")])
            : .map(["type": .text("file"), "rules": .list([.map(["permission": .text("deny")])])])
        entry["enable"] = .flag(false)
        entry[ImportPin.key] = .text(ImportPin.wholeMapping)
        return entry
    }

    /// Declares that unknown entries may come before the `count` that will be added.
    /// The caller ends the chain with ``skip()``, which fills the gap's position.
    mutating func beginWithGap(_ object: String, before count: Int) { gap = (object, count) }

    /// - Parameter isComplete: false if the entry works, but denies less than in EMQX.
    mutating func add(_ converted: Setting, from source: Setting, _ draft: Draft, isComplete: Bool = true) {
        if !draft.missingSecrets.isEmpty {
            draft.blockers.append("The REST API masks its secret. Import cluster.hocon or a data export too.")
        }
        let position = (object: draft.object, index: entries.count)
        guard draft.blockers.isEmpty else {
            draft.rejectUnlessDisabled("Anything that only it allowed is denied.")
            if source.isEnabled { gap = gap ?? position }
            return skip()
        }
        var entry = converted
        if !source.isEnabled || gap != nil { entry["enable"] = .flag(false) }
        if gap != nil || !isComplete && !source.isEnabled { entry[ImportPin.key] = .text(ImportPin.wholeMapping) }
        entries.append(entry)
        guard source.isEnabled else { return draft.accept() }
        draft.accept(
            disabling: gap.map { "It is written with enable: false, since it could allow what \($0.object) denied." })
        if !isComplete { gap = gap ?? position }
    }

    /// Fills the position of an entry that is not written.
    mutating func skip() { entries.append(Self.placeholder(for: kind)) }
}

import Access
import AccessBackends
import ConfigSchema
import EMQXSyntax
import JSONTree
import Membership
import NodeConfig

/// Moves the node's authenticators and authorization sources from the configuration to the file of `seed.chains`.
final class EditableChains {
    private let context: ImportContext
    private var seed: JSONValue = [:]

    /// A cluster stores all entries in one row. The rest of it is for their ids and the settings.
    private static let maxBytes = MetaLimits.tableValue - 512

    init(_ context: ImportContext) { self.context = context }

    func move(from configuration: inout Setting) {
        configuration["authentication"] = move(configuration["authentication"], .authentication, "authentication")
        // A variable would bring a moved entry back, where the API cannot delete it.
        if seed[ChainKind.authentication.rawValue] != nil { configuration[ImportPin.key] = .text("authentication") }
        if var authorization = configuration["authorization"] {
            authorization["sources"] = move(authorization["sources"], .authorization, "authorization.sources")
            // A node that lacks the seed's sources must not allow what they deny.
            if seed[ChainKind.authorization.rawValue] != nil, authorization["no_match"]?.text == "allow" {
                authorization["no_match"] = .text("deny")
                seed["settings"] = ["no_match": "allow"]
            }
            if seed[ChainKind.authorization.rawValue] != nil {
                authorization[ImportPin.key] = .text("no_match sources")
            }
            configuration["authorization"] = authorization
        }
        guard seed != [:] else { return }
        let note = context.addSeed("chains", seed.encoded(pretty: true))
        context.report.add("seed.chains", .imported, "Access control that the API can edit. \(note)", at: nil)
    }

    /// - Returns: the list for the configuration, in which the entries that stay keep their numbers.
    private func move(_ list: Setting?, _ kind: ChainKind, _ root: String) -> Setting? {
        var entries = list?.items ?? []
        var (moved, position): ([JSONValue], Int) = ([], 0)
        for (index, entry) in entries.enumerated() {
            let object = "\(root).\(index + 1)"
            // It stands for something that was left out, or follows such an entry.
            let isPinned = entry[ImportPin.key] != nil
            let form = APIObject(entry, certificates: .inline, context)
            let (id, definition, list) = self.definition(of: form.value)
            let obstacle: String? =
                if entry["bootstrap_file"] != nil || form.value.containsText(where: { $0.contains("${file:") }) {
                    "It needs a file of the node."
                } else if moved.contains(where: { $0["id"]?.string == id }) {
                    "The API has one entry of each type."
                } else if seed.encoded().count + definition.encoded().count > Self.maxBytes {
                    "The API's entries may have \(Self.maxBytes) bytes in all."
                } else { nil }
            if let obstacle, !isPinned {
                context.report.add(
                    object, .changed, ["It stays in sluice.yaml, and is read-only in the API.", obstacle], at: nil)
            }
            guard obstacle == nil, !isPinned else {
                if entry.isEnabled { position += 1 }
                continue
            }
            moved.append(["id": .string(id), "definition": definition, "position": .integer(position)])
            seed[kind.rawValue] = .array(moved)
            form.accept(as: object)
            context.files.removeAll { $0.path == list }
            entries[index] = AccessChain.placeholder(for: kind)
        }
        return position == 0 && moved.count == entries.count ? nil : .list(entries)
    }

    /// Programs add lines to an `acl.conf`, so that is preferred. A long one loses its comments.
    private func text(of list: OutputFile) -> String {
        guard let text = context.originalAccessLists[list.path], !Draft.hasLoadTimeReference(text) else {
            return String(decoding: list.bytes, as: UTF8.self)
        }
        guard text.utf8.count > Self.maxBytes / 2 else { return text }
        return text.split(whereSeparator: \.isNewline).filter { !$0.hasPrefix("%") }.joined(separator: "\n") + "\n"
    }

    /// - Returns: also the path of the access list whose text it holds.
    private func definition(of entry: Setting) -> (id: String, definition: JSONValue, list: String?) {
        var definition = JSONValue(Array(entry.node.json.utf8)) ?? [:]
        guard let mechanism = entry["mechanism"]?.text else {
            let list = context.files.first { $0.path == entry["path"]?.text }
            if let list {
                definition["path"] = nil
                definition["rules"] = .string(text(of: list))
            }
            return (entry["type"]?.text ?? "", definition, list?.path)
        }
        guard !AccessCatalogue.full.authenticators.ids.contains(mechanism) else { return (mechanism, definition, nil) }
        let backend = entry["backend"]?.text ?? "built_in_database"
        definition["backend"] = .string(backend)
        return ("\(mechanism):\(backend)", definition, nil)
    }
}

import Buffers
import ConfigSchema
import EMQXSyntax
import RuleFiles

/// Moves the rules, actions, connectors, sources and transformations that the API could have created to the file of `seed.rules`.
struct EditableRules {
    let context: ImportContext

    /// - Parameter objects: accepted ones.
    /// - Returns: those that stay in rule files.
    func move(_ objects: [RuleObject]) -> [RuleObject] {
        var forms: [String: APIObject] = [:]
        let embedded = objects.map { object in
            guard object.kind != .schemas, object.kind != .validations else { return object }
            var copy = object
            let form = APIObject(object.value, certificates: .underCerts, context)
            (forms[object.id], copy.value) = (form, form.value)
            return copy
        }
        let staying = Self.addingDependencies(to: refusals(embedded, forms), among: objects)
        var document = Self.emptyDocument
        for object in embedded {
            guard let form = forms[object.id] else { continue }
            if let reason = staying[object.id] {
                context.report.add(
                    object.draft.object, .changed, ["It stays in a rule file, and is read-only in the API.", reason],
                    at: nil)
            } else {
                object.add(to: &document, inliningSchema: false)
                form.accept(as: object.draft.object)
            }
        }
        if forms.count > staying.count {
            let note = context.addSeed("rules", Array(YAMLWriter.document(document).utf8), suffix: ".yaml")
            context.report.add(
                "seed.rules", .imported,
                "\((forms.count - staying.count).counting("object")) that the API can edit. \(note)", at: nil)
        }
        return objects.filter { forms[$0.id] == nil || staying[$0.id] != nil }
    }

    /// The API's objects always have a version.
    private static var emptyDocument: Setting { .map(["version": Setting(.word, text: "1")]) }

    /// Loads the objects with the API's restrictions.
    /// - Returns: the first error by object id.
    private func refusals(_ objects: [RuleObject], _ forms: [String: APIObject]) -> [String: String] {
        let sources = objects.map { object in
            var document = forms[object.id] == nil ? .map() : Self.emptyDocument
            object.add(to: &document, inliningSchema: true)
            return SourceFile(name: object.id, text: YAMLWriter.document(document))
        }
        var options = RuleFileLoader.LoadOptions(
            environment: context.environment(adding: forms.values.flatMap(\.files)),
            dataDirectory: context.folder + "/data")
        options.isRestricted = true
        options.acceptsLiteralSecrets = true
        let errors = RuleFileLoader.load(sources, options).problems.filter {
            $0.severity == .error && forms[$0.file] != nil
        }
        return Dictionary(errors.map { ($0.file, $0.message.asSentence) }) { first, _ in first }
    }

    /// Files cannot use the API's objects. Of the API's objects, only a rule can use those of files.
    private static func addingDependencies(to refused: [String: String], among objects: [RuleObject]) -> [String:
        String]
    {
        let ids = Set(objects.map(\.id))
        var (staying, count) = (refused, -1)
        // Those of files run before those of the API.
        let transformations = objects.filter { $0.kind == .transformations }
        if let last = transformations.lastIndex(where: { refused[$0.id] != nil }) {
            for object in transformations[..<last] where staying[object.id] == nil {
                staying[object.id] = "It must run before \(transformations[last].name), which stays there too."
            }
        }
        while staying.count != count {
            count = staying.count
            for object in objects {
                for used in object.actionIDs + object.sourceIDs + [object.connectorID].compactMap({ $0 })
                where ids.contains(used) {
                    if staying[object.id] != nil, staying[used] == nil {
                        staying[used] = "\(object.draft.object) uses it, and stays there too."
                    } else if staying[used] != nil, staying[object.id] == nil, object.kind != .rules {
                        staying[object.id] = "It uses \(used), which stays there too."
                    }
                }
            }
        }
        return staying
    }
}

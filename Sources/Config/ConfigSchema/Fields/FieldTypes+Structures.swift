extension FieldType {
    /// `strings` for `a string`; nil unless the expectation is an article and one noun.
    private var plural: String? {
        let words = expectation.split(separator: " ")
        guard words.count == 2, words[0] == "a" || words[0] == "an" else { return nil }
        return "\(words[1])\(words[1].hasSuffix("s") ? "es" : "s")"
    }

    /// A list; a single value stands for a list of one.
    package static func list<Element: Sendable>(_ element: FieldType<Element>) -> FieldType where Value == [Element] {
        FieldType(
            element.plural.map { "a list of \($0)" } ?? "a list, each item \(element.expectation)",
            nested: element.nested, isSecret: element.isSecret,
            show: { "[" + $0.map(element.show).joined(separator: ", ") + "]" }
        ) { node, context in
            let before = context.errorCount
            var values: [Element] = []
            for (index, item) in (node.items ?? [node]).enumerated() {
                let value =
                    node.items == nil
                    ? element.read(item, &context) : context.under("\(index + 1)") { element.read(item, &$0) }
                if let value { values.append(value) }
            }
            return context.errorCount == before ? values : nil
        }.shaped(.list(element.shape)).with(element.traits)
    }

    /// Free names, each with a value of one type, in file order.
    package static func map<Element: Sendable>(_ element: FieldType<Element>) -> FieldType
    where Value == [Named<Element>] {
        let expectation =
            element.plural.map { "a mapping of names to \($0)" } ?? "a mapping of names, each to \(element.expectation)"
        return FieldType(
            expectation, nested: element.nested, isSecret: element.isSecret,
            show: { "{" + $0.map { "\($0.name): \(element.show($0.value))" }.joined(separator: ", ") + "}" }
        ) { node, context in
            guard let entries = node.entries else {
                context.reportWrongType(node, expectation)
                return nil
            }
            let before = context.errorCount
            let values = entries.compactMap { entry in
                context.under(entry.name) { element.read(entry.value, &$0) }
                    .map { Named(name: entry.name, value: $0, key: entry.key) }
            }
            return context.errorCount == before ? values : nil
        }.shaped(.map(element.shape))
    }

    /// The first type when the node is of `kind`, else the second.
    package static func either<First: Sendable, Second: Sendable>(
        _ first: FieldType<First>, whenKind kind: YAMLNode.Kind, or second: FieldType<Second>
    ) -> FieldType where Value == Either<First, Second> {
        FieldType("\(first.expectation), or \(second.expectation)", nested: first.nested ?? second.nested) {
            node, context in
            node.kind == kind
                ? first.read(node, &context).map { .first($0) } : second.read(node, &context).map { .second($0) }
        }.shaped(.anyOf([first.shape, second.shape]))
    }
}

package enum Either<First: Sendable, Second: Sendable>: Sendable {
    case first(First)
    case second(Second)
}

extension FieldType where Value == ConfigValues {
    /// A mapping of its own fields.
    package static func object(_ fields: FieldSet) -> FieldType {
        FieldType("a mapping", nested: fields, show: { _ in "{}" }) { node, context in fields.read(node, &context) }
            .shaped(.object(fields))
    }
}

extension FieldType where Value == YAMLNode {
    /// Anything; for templates and values whose reading comes later.
    package static var any: FieldType {
        FieldType("any value", show: { $0.json }) { node, _ in node }
    }
}

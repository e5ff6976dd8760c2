extension FieldType where Value == Bool {
    package static var bool: FieldType {
        .scalar("true or false") { _, scalar in
            if case .bool(let value) = scalar { value } else { nil }
        }.shaped(.boolean)
    }
}

extension FieldType where Value == Int {
    package static var int: FieldType { .int(0...Int.max) }

    package static func int(_ range: ClosedRange<Int>) -> FieldType {
        FieldType.scalar(range == 0...Int.max ? "an integer" : "an integer \(words(range))") { _, scalar in
            if case .int(let value) = scalar { Int(exactly: value) } else { nil }
        }.limited("an integer \(words(range))") { range.contains($0) }.shaped(.integer(range))
    }

    private static func words(_ range: ClosedRange<Int>) -> String {
        range.upperBound == Int.max ? "from \(range.lowerBound)" : "from \(range.lowerBound) to \(range.upperBound)"
    }
}

extension FieldType where Value == Limit<Int> {
    /// An integer or `infinity`; with `zeroMeansInfinity` 0 is another word for it.
    package static func intOrInfinity(_ range: ClosedRange<Int> = 0...Int.max, zeroMeansInfinity: Bool = false)
        -> FieldType
    {
        FieldType.scalar("an integer or infinity", show: showLimit) { text, scalar in
            if text == "infinity" { return .infinity }
            guard case .int(let value) = scalar, let number = Int(exactly: value) else { return nil }
            return number == 0 && zeroMeansInfinity ? .infinity : .at(number)
        }.limited("an integer from \(range.lowerBound), or infinity") { $0.finite.map(range.contains) ?? true }.with(
            .plain)
    }
}

extension FieldType where Value == Double {
    package static func number(_ range: ClosedRange<Double>) -> FieldType {
        FieldType.scalar("a number") { _, scalar in
            switch scalar {
            case .int(let value): Double(value)
            case .bigInteger(let digits): Double(digits)
            case .float(let value) where value.isFinite: value
            default: nil
            }
        }.limited("a number from \(range.lowerBound) to \(range.upperBound)") { range.contains($0) }.shaped(
            .number(range))
    }
}

extension FieldType where Value == String {
    /// Any text; plain numbers and booleans count as the text they are written as.
    package static var string: FieldType {
        .scalar("a string", show: { $0.isEmpty ? "\"\"" : $0 }) { text, _ in text }
    }

    package static var nonEmptyString: FieldType {
        FieldType.string.limited("a non-empty string") { !$0.isEmpty }
    }

    /// One of some words.
    package static func choice(_ words: String...) -> FieldType { choice(words) }

    package static func choice(_ words: [String]) -> FieldType {
        FieldType("one of \(words.joined(separator: ", "))", show: { $0 }) { node, context in
            guard let text = node.text else {
                context.reportWrongType(node, "one of \(words.joined(separator: ", "))")
                return nil
            }
            if let word = word(text, among: words) { return word }
            context.reportUnknownWord(node, text, words)
            return nil
        }.shaped(.words(words))
    }
}

extension FieldType where Value: RawRepresentable & CaseIterable, Value.RawValue == String {
    /// One of an enumeration's raw values.
    package static var choice: FieldType {
        let words = Value.allCases.map(\.rawValue)
        let takesNull = Value(rawValue: "null") != nil
        return FieldType("one of \(words.joined(separator: ", "))", takesNull: takesNull, show: { $0.rawValue }) {
            node, context in
            guard let text = node.text else {
                context.reportWrongType(node, "one of \(words.joined(separator: ", "))")
                return nil
            }
            if let value = word(text, among: words).flatMap(Value.init(rawValue:)) { return value }
            context.reportUnknownWord(node, text, words)
            return nil
        }.shaped(.words(words))
    }
}

/// The word that `text` spells, in any letter case.
private func word(_ text: String, among words: [String]) -> String? {
    words.first { $0 == text } ?? words.first { $0.lowercased() == text.lowercased() }
}

extension ReadContext {
    fileprivate mutating func reportUnknownWord(_ node: YAMLNode, _ text: String, _ words: [String]) {
        report(
            node.problem(
                .badValue, "\(pathText) takes one of \(words.joined(separator: ", ")), not \(node.kindInWords)",
                hint: didYouMean(text, words).map { "did you mean \"\($0)\"?" }))
    }
}

private func showLimit<Bound>(_ limit: Limit<Bound>) -> String {
    limit.finite.map { "\($0)" } ?? "infinity"
}

extension FieldType where Value == AddressRange {
    package static var addressRange: FieldType {
        .scalar(
            "an address or range such as 10.0.0.0/8 or \"::1\"", show: { $0.isV4 ? "\($0)" : "\"\($0)\"" }
        ) { text, _ in AddressRange(text) }
    }
}

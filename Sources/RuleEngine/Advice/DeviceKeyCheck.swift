/// Finds state that is not kept for each device, in a rule that selects the device's name.
package enum DeviceKeyCheck {
    private static let deviceNames: Set = ["device", "dev", "deveui", "sensor", "serial", "machine", "meter", "mac"]
    /// The functions that compare a message with an earlier one.
    private static let comparing: Set<StateFunction> = [.lag, .hadChanged, .changedCol]

    /// For `silent` or `sustained` without a key.
    /// - Parameter separatesTopics: whether its default key has the topic.
    /// - Returns: the name of the field that should be its key.
    package static func missingKey(in outline: StatementOutline, separatesTopics: Bool) -> String? {
        let device = outline.fields.first {
            isDevice($0.value, named: $0.name, outline) && !(separatesTopics && $0.value.isOfTopic)
        }
        return device?.name ?? elementName(in: outline)
    }

    /// Returns the field that tells the elements of a FOREACH apart. They all have the same client and topic.
    package static func elementName(in outline: StatementOutline) -> String? {
        guard let element = outline.loop?.element else { return nil }
        let field = outline.fields.first { name, value in
            guard let path = value.reference, path.name == element,
                !outline.conjuncts.contains(where: { FixedChangeCheck.fixes(value, $0) })
            else { return false }
            let last = OriginTracer.keys(of: path).last?.lowercased() ?? ""
            return ["id", "name"].contains(last) || isDevice(value, named: name, outline)
        }
        return field?.name
    }

    /// For analytic functions that have one state for all messages.
    package static func missingPartition(in outline: StatementOutline) -> StatementOutline.Finding? {
        let rule = outline.rule
        guard rule.state?.analytic?.shape.keyCount == 0, rule.options.alarm == nil else { return nil }
        let senders = hasWildcard(rule) ? ["topic", "clientid"] : []
        let sender = outline.fields.first { senders.contains($0.value.reference?.name ?? "") }
        guard let device = outline.fields.first(where: { isDevice($0.value, named: $0.name, outline) }) ?? sender
        else { return nil }
        let calls = (outline.fields.map(\.value) + outline.conjuncts).compactMap { expression in
            expression.first { $0.stateFunction.map(comparing.contains) == true }
        }
        // A call that reads the device is meant to see all of them.
        let forms = [device.value, .name(device.name, at: 0..<0)]
        guard let call = calls.first, !calls.contains(where: { forms.contains(where: $0.contains) }) else { return nil }
        return .init(
            message: "\(call.calledName ?? "") has no PARTITION BY, so it compares the messages of different devices",
            hint: "write OVER (PARTITION BY \(device.name)) after it", span: call.span)
    }

    private static func isDevice(_ value: Expression, named name: String, _ outline: StatementOutline) -> Bool {
        guard let path = value.reference else { return value.isOfTopic && hasWildcard(outline.rule) }
        let keys = OriginTracer.keys(of: path)
        guard let last = keys.last else { return false }
        return [name, last, keys.suffix(2).joined()].contains { written in
            let word = written.lowercased().filter(\.isLetter)
            let suffix = ["id", "name", "number"].first(where: word.hasSuffix) ?? ""
            return deviceNames.contains(String(word.dropLast(suffix.count)))
        }
    }

    private static func hasWildcard(_ rule: CompiledRule) -> Bool {
        rule.topics.contains { if case .filter(let text) = $0 { text.contains { "+#".contains($0) } } else { false } }
    }
}

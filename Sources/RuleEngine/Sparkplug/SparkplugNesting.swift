import Buffers

/// Converts the values inside a metric: its properties, a template's members and parameters, and a data set's elements.
struct SparkplugNesting {
    enum Direction {
        /// Adds `value`.
        case decode
        case encode(checksRanges: Bool)
    }

    /// Deeper objects stay as they are.
    private static let maxDepth = 32

    let direction: Direction
    let arena: Arena

    /// - Parameter types: those of the columns, if the object is a data set's row.
    func convertingParts(of object: Value, types: Value = .undefined, depth: Int = 0) throws(EvaluationError) -> Value {
        guard depth < Self.maxDepth else { return object }
        var result = object
        for member in object.members where (member.value.elements.first ?? member.value).kind == .object {
            do throws(EvaluationError) {
                let converted =
                    member.value.kind == .object
                    ? try convertingParts(of: member.value, depth: depth + 1)
                    : try convert(list: member, of: SparkplugFields(object), types: types, depth: depth + 1)
                result = try result.setting(member.key, to: converted, in: arena)
            } catch {
                guard case .encodePayload(let fault) = error else { throw error }
                throw .encodePayload(fault.under(key: member.key))
            }
        }
        return result
    }

    private func convert(list: Member, of parent: SparkplugFields, types: Value, depth: Int) throws(EvaluationError)
        -> Value
    {
        func isNamed(_ name: StaticString) -> Bool { compareBytes(list.key, Value.string(name).bytes) == 0 }
        let typeKey: StaticString? =
            if isNamed("metrics") { "datatype" } else if isNamed("values") || isNamed("parameters") { "type" } else {
                nil
            }
        let hasValues = typeKey != nil || isNamed("elements")
        return try SparkplugFields.map(list.value, in: arena) { (position, element) throws(EvaluationError) in
            guard element.kind == .object else { return element }
            do throws(EvaluationError) {
                guard hasValues else { return try convertingParts(of: element, types: parent["types"], depth: depth) }
                let fields = SparkplugFields(element)
                let type = typeKey.map { fields[$0] } ?? types.element(position + 1)
                switch direction {
                case .decode:
                    let parts = try convertingParts(of: element, depth: depth)
                    let value = try SparkplugValueReader.value(of: fields, as: SparkplugDatatype(type), in: arena)
                    // An object under two names would double the JSON with each level.
                    guard !value.isUndefined, value.kind != .object else { return parts }
                    return try parts.setting(Value.string("value").bytes, to: value, in: arena)
                case .encode(let checksRanges):
                    let wire = try SparkplugValueWriter.wireForm(
                        of: fields, type: type, at: typeKey, checksRanges: checksRanges, in: arena)
                    return try convertingParts(of: wire, depth: depth)
                }
            } catch {
                guard case .encodePayload(let fault) = error else { throw error }
                throw .encodePayload(fault.under(position: position))
            }
        }
    }
}

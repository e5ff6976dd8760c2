package import Buffers

extension Template {
    /// Appends the text for a row.
    ///
    /// - Parameters:
    ///   - row: the object that the rule selected.
    ///   - escaping: what values go through; literal text does not, except in a JSON string.
    /// - Throws: ``EvaluationError/badArgument(function:reason:)`` for a missing value when that is not allowed and for
    ///   a bit string; the bounds of memory and depth.
    package func render(
        row: Value, into output: OutputBuffer, context: TemplateContext, escaping: TemplateEscaping = .none
    ) throws(EvaluationError) {
        var rendering = Rendering(template: self, row: row, context: context)
        try rendering.run(output, escaping)
    }

    /// The text for a row, in the context's arena; a single placeholder whose value is a string without a copy.
    package func bytes(
        row: Value, context: TemplateContext, escaping: TemplateEscaping = .none
    ) throws(EvaluationError) -> Bytes {
        if isSingleValue, escaping == .none {
            let value = try self.value(row: row, context: context)
            if value.isText { return value.bytes }
        }
        let output = context.scratch
        output.removeAll()
        try render(row: row, into: output, context: context, escaping: escaping)
        return try context.arena.string(copying: output.bytes).bytes
    }

    /// The value of a template that is a single placeholder, with its type; undefined for any other template.
    package func value(row: Value, context: TemplateContext) throws(EvaluationError) -> Value {
        guard isSingleValue else { return .undefined }
        var rendering = Rendering(template: self, row: row, context: context)
        return try rendering.single()
    }
}

/// One rendering: the text columns that were scanned for placeholders so far.
private struct Rendering {
    let template: Template
    let row: Value
    let context: TemplateContext
    private var slots = UnsafeMutableBufferPointer<JSONSlot>(start: nil, count: 0)
    /// One bit for each group: its column was scanned. Groups beyond 64 are read step by step.
    private var scanned: UInt64 = 0
    /// The position of the part that is being written.
    private var position = -1

    init(template: Template, row: Value, context: TemplateContext) {
        self.template = template
        self.row = row
        self.context = context
    }

    mutating func run(_ output: OutputBuffer, _ escaping: TemplateEscaping) throws(EvaluationError) {
        let end = output.count + context.arena.limit
        for part in template.parts {
            position += 1
            let mark = output.count
            guard mark <= end else { throw .memoryLimit }
            if part.kind == .literal {
                append(part.start, part.count, to: output)
                guard escaping.coversLiterals else { continue }
            } else {
                try append(part, to: output)
                // A pattern is the author's: its slashes are directories.
                if part.kind == .date, escaping == .fileName { continue }
                // What is percent-encoded already is one part of a URL.
                if part.filter == .url, escaping == .percent { continue }
            }
            try escaping.apply(to: output, from: mark, context)
        }
        guard output.count <= end else { throw .memoryLimit }
    }

    mutating func single() throws(EvaluationError) -> Value {
        let part = template.parts[0]
        if part.kind == .row { return row }
        let value = try self.value(part)
        guard value.isMissing else { return value }
        guard part.defaultStart >= 0 else { return part.place.isEMQX ? value : .undefined }
        let text = try template.pool.withUnsafeBufferPointer { (pool) throws(EvaluationError) in
            let text = Bytes(
                UnsafeBufferPointer(rebasing: pool[part.defaultStart..<part.defaultStart + part.defaultCount]))
            return try context.arena.string(copying: text)
        }
        // In version 2, `${x:-0}` gives a number.
        return part.place.isEMQX || !Self.isJSON(text.bytes) ? text : try JSON.decode(text.bytes, in: context.arena)
    }

    private mutating func append(_ part: Template.Part, to output: OutputBuffer) throws(EvaluationError) {
        guard part.place.isEMQX || part.kind == .date else {
            return try appendExactly(part, to: output)
        }
        switch part.kind {
        case .literal: append(part.start, part.count, to: output)
        case .date:
            let mark = output.count
            template.dates[part.start].append(
                milliseconds: context.eventMilliseconds, offset: context.utcOffset, to: output)
            if part.place == .jsonValue, !Self.isJSON(Bytes(rebasing: output.bytes[mark...])) {
                try encodeTail(.json, from: mark, output)
            }
        case .row: try filtered(try context.encoded(row: row), part.filter, to: output)
        case .value, .ruleID, .attempt, .deliveryID:
            let value = try self.value(part)
            if part.defaultStart >= 0, value.isUndefined || value.kind == .null {
                let mark = output.count
                append(part.defaultStart, part.defaultCount, to: output)
                return try encodeTail(part.filter, from: mark, output)
            }
            if value.isMissing { context.missing?.note(path: template.names[part.start..<part.start + part.count]) }
            if value.isUndefined, try appendMissing(part, to: output) { return }
            if part.place == .emqxJSON, value.kind == .array || value.kind == .float {
                return try filtered(value, .json, to: output)
            }
            guard part.filter == .json else { return try filtered(value, part.filter, to: output) }
            let encoded = try context.encoded(value, isColumn: template.isPayload(part))
            if !appendMarked(encoded, isQuoted: false, to: output) { try filtered(encoded, .json, to: output) }
        }
    }

    private func append(_ start: Int, _ count: Int, to output: OutputBuffer) {
        template.pool.withUnsafeBytes { output.append(Bytes(rebasing: $0[start..<start + count])) }
    }

    /// - Returns: whether it is written; false where an undefined value is written as such.
    private func appendMissing(_ part: Template.Part, to output: OutputBuffer) throws(EvaluationError) -> Bool {
        switch template.missing {
        case .compat: return false
        case .strict: throw noValue(part)
        case .empty:
            if part.filter == .json { output.append("\"\"") }
            return true
        case .null:
            output.append("null")
            return true
        }
    }
}

// Version 2.
extension Rendering {
    private mutating func appendExactly(_ part: Template.Part, to output: OutputBuffer) throws(EvaluationError) {
        let mark = output.count
        let value = part.kind == .row ? try context.encoded(row: row) : try self.value(part)
        let isJSON = part.filter == .json || part.filter == .text && part.place == .jsonValue
        if value.isMissing, part.defaultStart >= 0 {
            append(part.defaultStart, part.defaultCount, to: output)
            // Outside a string, `${x:-0}` gives a number and `${x:-none}` a string.
            let isValue = part.filter == .text && isJSON && Self.isJSON(Bytes(rebasing: output.bytes[mark...]))
            if !isValue { try encodeTail(isJSON ? .json : part.filter, from: mark, output) }
        } else if value.isMissing {
            guard part.place != .name, template.missing != .strict else { throw noValue(part) }
            if template.missing == .empty {
                if isJSON { output.append("\"\"") }
            } else if isJSON || template.missing == .null || part.place == .whole && part.filter == .text {
                output.append("null")
            }
        } else if isJSON || part.place == .jsonString && part.filter == .text && value.isText {
            let encoded = try context.encoded(value, isColumn: template.isPayload(part))
            if part.place != .jsonString || !isJSON, appendMarked(encoded, isQuoted: !isJSON, to: output) { return }
            try appendJSON(value, as: encoded, of: part, to: output, asText: !isJSON)
        } else {
            try filtered(value, part.filter, style: .exact, to: output)
        }
        if part.place == .jsonString {
            try TemplateEscaping.jsonString.apply(to: output, from: mark, context)
        } else if part.place == .jsonValue, !isJSON {
            // An encoded value is a string.
            try encodeTail(.json, from: mark, output)
        }
    }

    /// - Parameter asText: whether it is a text that goes into a string.
    private func appendJSON(
        _ value: Value, as encoded: Value, of part: Template.Part, to output: OutputBuffer, asText: Bool
    ) throws(EvaluationError) {
        if asText {
            return try filtered(encoded, encoded.isBinary ? .base64 : .text, style: .exact, to: output)
        }
        let isUnchanged = encoded.kind == .string && encoded.bits == value.bits && !value.isBinary
        guard part.filter == .text, isUnchanged, holdsJSON(value.bytes, part) else {
            return try filtered(encoded, .json, to: output)
        }
        output.append(value.bytes)
    }

    /// Whether a text is one JSON value already, as the payload or a result of `json_encode` is.
    private func holdsJSON(_ text: Bytes, _ part: Template.Part) -> Bool {
        guard part.kind == .value, part.count == 1 else { return false }
        return (template.isPayload(part) || context.jsonTextOutputs.contains(template.names[part.start]))
            && Self.isJSON(text)
    }

    private static func isJSON(_ text: Bytes) -> Bool { (try? JSON.check(text)) != nil }

    private func noValue(_ part: Template.Part) -> EvaluationError {
        let path = template.names[part.start..<part.start + part.count].joined(separator: ".")
        let advice = part.place == .name ? "; select only messages that have it, or write ${\(path):-default}" : ""
        return .badArgument(function: "template", reason: "${\(path)} has no value\(advice)")
    }
}

// Values on their way out.
extension Rendering {
    /// Writes text that is not UTF-8 as marked Base64, if its placeholder is the whole value of a member.
    /// - Parameter isQuoted: whether the placeholder stands in a JSON string.
    /// - Returns: false if it has written nothing.
    private func appendMarked(_ value: Value, isQuoted: Bool, to output: OutputBuffer) -> Bool {
        guard context.needsMark(value), isQuoted || !context.arena.keepsBytes && !context.marksBytes else {
            return false
        }
        return template.pool.withUnsafeBytes { pool -> Bool in
            func literal(at index: Int) -> Bytes {
                guard template.parts.indices.contains(index), case let part = template.parts[index],
                    part.kind == .literal
                else { return Bytes(start: nil, count: 0) }
                return Bytes(rebasing: pool[part.start..<part.start + part.count])
            }
            let (before, quote) = (literal(at: position - 1), UInt8(ascii: "\""))
            guard !isQuoted || before.last == quote && literal(at: position + 1).first == quote,
                let key = JSON.lastKey(in: Bytes(rebasing: before.dropLast(isQuoted ? 1 : 0)))
            else { return false }
            JSON.appendMarked(value.bytes, key: key, isQuoted: isQuoted, to: output)
            return true
        }
    }

    private func filtered(
        _ value: Value, _ filter: Template.Filter, style: TextStyle = .unicode, to output: OutputBuffer
    ) throws(EvaluationError) {
        let mark = output.count
        if filter == .json || value.kind == .object {
            let marksBytes = context.marksBytes && (filter == .json || filter == .text)
            try context.appendJSON(
                marksBytes ? try WrittenBytes.marked(value, in: context.arena) : value, to: output,
                undefinedAs: template.missing == .null ? .null : context.undefinedAs)
            if filter == .json { return }
        } else {
            try value.appendText(to: output, style: style, in: context.arena)
        }
        try encodeTail(filter, from: mark, output)
    }

    private func encodeTail(_ filter: Template.Filter, from mark: Int, _ output: OutputBuffer) throws(EvaluationError) {
        guard filter != .text else { return }
        let text = try context.arena.string(copying: Bytes(rebasing: output.bytes[mark...])).bytes
        output.truncate(to: mark)
        switch filter {
        case .text: output.append(text)
        case .json: JSON.appendString(text, to: output)
        case .url: PercentEncoding.append(text, to: output)
        case .base64: Base64.append(text, to: output)
        case .hex: HexText.append(text, to: output)
        }
    }
}

// Values on their way in.
extension Rendering {
    private mutating func value(_ part: Template.Part) throws(EvaluationError) -> Value {
        let value = try columnValue(part)
        guard value.isUndefined else { return value }
        switch part.kind {
        case .ruleID: return try context.arena.string(context.ruleID)
        case .attempt: return .integer(context.attempt)
        case .deliveryID: return try context.arena.string(context.deliveryID)
        default: return value
        }
    }

    /// Along the path: members of objects; JSON text is decoded once, text inside it is not decoded again.
    private mutating func columnValue(_ part: Template.Part) throws(EvaluationError) -> Value {
        let first = member(of: row, part.start)
        if part.count == 1 { return first }
        if first.kind == .string, part.group >= 0, part.group < 64, context.arena.codec(of: first.bytes) == nil {
            return try slotValue(part, text: first.bytes)
        }
        var value = first
        var decoded = false
        for step in part.start + 1..<part.start + part.count {
            if value.kind == .string, !decoded {
                let isFirstVersion = part.place == .emqx || part.place == .emqxJSON
                value = try context.arena.decodeIfJSON(value.bytes, version: isFirstVersion ? .v1 : .v2)
                decoded = true
            }
            guard value.kind == .object else { return .undefined }
            value = member(of: value, step)
        }
        return value
    }

    private func member(of object: Value, _ step: Int) -> Value {
        template.pool.withUnsafeBytes { pool in
            let step = template.steps[step]
            return object.member(Bytes(rebasing: pool[step.start..<step.start + step.count]))
        }
    }

    private mutating func slotValue(_ part: Template.Part, text: Bytes) throws(EvaluationError) -> Value {
        let bit: UInt64 = 1 << UInt64(part.group)
        if scanned & bit == 0 {
            scanned |= bit
            if slots.count == 0 {
                slots = try context.arena.allocate(JSONSlot.self, count: template.slotCount)
            }
            let group = template.groups[part.group]
            let target = UnsafeMutableBufferPointer(
                rebasing: slots[group.firstSlot..<group.firstSlot + group.paths.slotCount])
            do {
                try group.paths.read(text, into: target, in: context.arena)
            } catch .decodeJSON {
                for slot in target.indices { target[slot] = JSONSlot() }
            }
        }
        return try slots[part.slot].value(in: context.arena)
    }
}

package import Buffers
import CBytes

extension JSON {
    /// Values nested deeper are not written: more than what ``decode(_:in:)`` makes, since SQL builds around it.
    private static let maximumOutputDepth = 256

    private struct Style {
        let undefinedAs: UndefinedEncoding
        let keepsBytes: Bool
        let marksText: Bool
        /// Whether every string so far was UTF-8.
        var isExact = true
    }

    /// Appends a value as JSON text: no white space, members in ascending order of their keys, `/` and non-ASCII as
    /// they are, ill-formed UTF-8 replaced by U+FFFD, bytes as Base64, floats in the shortest form that reads back.
    ///
    /// - Parameters:
    ///   - keepsBytes: whether a string value that is not UTF-8 is written as Base64 instead.
    ///   - marksText: whether, without `keepsBytes`, such a string is written as Base64 that is marked as such; see
    ///     ``appendMarked(_:key:isQuoted:to:)``. A key that is not UTF-8 then raises an error.
    ///   - limit: for what may hold a message, the ``Arena/limit`` of its arena.
    /// - Throws: ``EvaluationError/badArgument(function:reason:)`` for a bit string, which JSON has no form for, and
    ///   ``EvaluationError/depthLimit``, and ``EvaluationError/memoryLimit`` beyond `limit`; the output then
    ///   ends in the middle of the value.
    /// - Returns: whether all its strings were UTF-8.
    @discardableResult
    package static func append(
        _ value: Value, to output: OutputBuffer, undefinedAs: UndefinedEncoding = .text, keepsBytes: Bool = false,
        marksText: Bool = false, limit: Int = EvaluationLimits.outputBytes
    ) throws(EvaluationError) -> Bool {
        var style = Style(undefinedAs: undefinedAs, keepsBytes: keepsBytes, marksText: marksText)
        try append(value, to: output, &style, depth: 0, end: output.count + limit)
        return style.isExact
    }

    /// - Parameter end: where the output must not be longer. Looked at behind what can be long: strings beyond a word's
    ///   length, and arrays and objects, whose other members take no more than the memory that they are read from.
    /// - Parameter place: the object whose member the value is, and its position there.
    private static func append(
        _ value: Value, to output: OutputBuffer, _ style: inout Style, depth: Int, end: Int,
        at place: (object: Value, index: Int)? = nil
    ) throws(EvaluationError) {
        switch value.kind {
        case .undefined:
            switch style.undefinedAs {
            case .text: output.append("\"undefined\"")
            case .null: output.append("null")
            }
        case .null: output.append("null")
        case .boolean: value.isTrue ? output.append("true") : output.append("false")
        case .integer: output.append(decimal: value.integer)
        case .bigInteger: output.append(BigIntegerText.decimal(value))
        // Minus zero loses its sign, as in EMQX.
        case .float: FloatText.appendShortest(value.float == 0 ? 0 : value.float, to: output)
        case .string, .atom:
            // The C code leaves bytes, and all text that is not ASCII, to this.
            let mark = output.count
            if value.isBinary {
                appendBase64(value.bytes, to: output)
            } else if !appendString(value.bytes, to: output) {
                style.isExact = false
                if style.keepsBytes {
                    output.truncate(to: mark)
                    appendBase64(value.bytes, to: output)
                } else if style.marksText {
                    output.truncate(to: mark)
                    appendMarked(value.bytes, key: place.flatMap { markableKey($0.index, of: $0.object) }, to: output)
                }
            }
            if value.count > 512, output.count > end { throw .memoryLimit }
        case .bitString:
            throw .badArgument(function: "json_encode", reason: "a bit string of \(value.count) bits has no JSON form")
        case .array, .object:
            guard depth < maximumOutputDepth else { throw .depthLimit }
            try appendContainer(value, to: output, &style, depth: depth, end: end)
            if output.count > end { throw .memoryLimit }
        }
    }

    /// An array or object. The usual values are written by C, which keeps where the next byte goes in a register; the others, and
    /// those that there is no room for, one by one.
    private static func appendContainer(
        _ value: Value, to output: OutputBuffer, _ style: inout Style, depth: Int, end: Int
    ) throws(EvaluationError) {
        let plain = sluice_value(bits: value.bits, count: value.count, kind: value.kind.rawValue, flag: value.flag)
        var place = sluice_json_place()
        place.undefined_as_null = style.undefinedAs == .null ? 1 : 0
        place.levels = depth < maximumOutputDepth &- 2 ? 2 : 0
        while true {
            output.reserve(Int(SLUICE_SHORT_MEMBER))
            let start = output.writePointer.assumingMemoryBound(to: UInt8.self)
            place.next = start
            place.last = UnsafePointer(start + (output.room &- Int(SLUICE_SHORT_MEMBER)))
            let isDone = sluice_write_container(plain, &place) != 0
            let isFull = UnsafePointer(place.next) > place.last
            output.advance(place.next - start)
            if output.count > end { throw .memoryLimit }
            if isDone { return }
            if !isFull {
                try appendPart(place.done, of: value, to: output, &style, depth: depth &+ 1, end: end)
                place.done += 1
            }
        }
    }

    /// A member with its key, or an element, and what stands before it.
    private static func appendPart(
        _ index: Int, of value: Value, to output: OutputBuffer, _ style: inout Style, depth: Int, end: Int
    ) throws(EvaluationError) {
        if value.kind == .array {
            output.append(index == 0 ? UInt8(ascii: "[") : UInt8(ascii: ","))
            try append(value.elements[index], to: output, &style, depth: depth, end: end)
        } else {
            let member = value.members[index]
            if !appendKey(member.key, after: index == 0 ? UInt8(ascii: "{") : UInt8(ascii: ","), to: output) {
                if style.marksText { throw .notText }
                style.isExact = false
            }
            try append(member.value, to: output, &style, depth: depth, end: end, at: (value, index))
        }
    }

    /// Appends text as a JSON string with its quotes.
    /// - Returns: false if it has replaced bytes that are not UTF-8, as do the functions below.
    @inline(__always)
    @discardableResult
    package static func appendString(_ text: Bytes, to output: OutputBuffer) -> Bool {
        let count = text.count
        output.reserve(count + 16)
        let start = output.writePointer.assumingMemoryBound(to: UInt8.self)
        start[0] = UInt8(ascii: "\"")
        var done = 0
        if let address = text.baseAddress {
            done = sluice_copy_plain(address.assumingMemoryBound(to: UInt8.self), count, start + 1)
        }
        guard done == count else { return appendMarkedString(text, copied: done, to: output) }
        start[count + 1] = UInt8(ascii: "\"")
        output.advance(count + 2)
        return true
    }

    /// Appends a bracket or comma, a key as a string, and a colon.
    @inline(__always)
    private static func appendKey(_ key: Bytes, after separator: UInt8, to output: OutputBuffer) -> Bool {
        let count = key.count
        output.reserve(count + 16)
        let start = output.writePointer.assumingMemoryBound(to: UInt8.self)
        start[0] = separator
        start[1] = UInt8(ascii: "\"")
        var done = 0
        if let address = key.baseAddress {
            done = sluice_copy_plain(address.assumingMemoryBound(to: UInt8.self), count, start + 2)
        }
        guard done == count else {
            output.advance(1)
            defer { output.append(UInt8(ascii: ":")) }
            return appendMarkedString(key, copied: done, to: output)
        }
        start[count + 2] = UInt8(ascii: "\"")
        start[count + 3] = UInt8(ascii: ":")
        output.advance(count + 4)
        return true
    }

    /// Text whose first bytes have been copied behind the opening quote.
    @inline(never)
    private static func appendMarkedString(_ text: Bytes, copied: Int, to output: OutputBuffer) -> Bool {
        output.advance(copied + 1)
        defer { output.append(UInt8(ascii: "\"")) }
        return appendEscaped(Bytes(rebasing: text[copied...]), to: output)
    }

    /// Appends text as the inside of a JSON string.
    @discardableResult
    package static func appendEscaped(_ text: Bytes, to output: OutputBuffer) -> Bool {
        guard let address = text.baseAddress else { return true }
        var isExact = true
        var cursor = address.assumingMemoryBound(to: UInt8.self)
        let end = cursor + text.count
        let table = sluice_escape_table()
        while cursor < end {
            if let table {
                let chunk = cursor + min(4096, end - cursor)
                output.reserve((chunk - cursor) * 2 + 16)
                let start = output.writePointer.assumingMemoryBound(to: UInt8.self)
                var source: UnsafePointer<UInt8>? = cursor
                var target: UnsafeMutablePointer<UInt8>? = start
                sluice_escape(&source, chunk, &target, table)
                guard let stop = source, let written = target else { break }
                output.advance(written - start)
                cursor = stop
                if stop == chunk { continue }
            }
            cursor = appendOddText(cursor, end, to: output, &isExact)
        }
        return isExact
    }

    /// Text that is not ASCII alone: some of it, at least one byte.
    @inline(never)
    private static func appendOddText(
        _ first: UnsafePointer<UInt8>, _ end: UnsafePointer<UInt8>, to output: OutputBuffer, _ isExact: inout Bool
    ) -> UnsafePointer<UInt8> {
        // A byte becomes six at most, and a word of eight may begin at the chunk's last byte.
        let chunk = min(512, end - first)
        output.reserve((chunk + 8) * 6)
        let start = output.writePointer.assumingMemoryBound(to: UInt8.self)
        let (next, stop) = escape(first, until: first + chunk, end, to: start, &isExact)
        output.advance(stop - start)
        return next
    }

    /// - Returns: behind the last byte read, and behind the last one written.
    @inline(__always)
    private static func escape(
        _ first: UnsafePointer<UInt8>, until stop: UnsafePointer<UInt8>, _ end: UnsafePointer<UInt8>,
        to start: UnsafeMutablePointer<UInt8>, _ isExact: inout Bool
    ) -> (UnsafePointer<UInt8>, UnsafeMutablePointer<UInt8>) {
        var cursor = first
        var target = start
        while cursor < stop {
            var special: UInt64 = 0
            while end - cursor >= 8, cursor < stop {
                let word = UnsafeRawPointer(cursor).loadUnaligned(as: UInt64.self)
                UnsafeMutableRawPointer(target).storeBytes(of: word, as: UInt64.self)
                special = JSONReader.specialBytes(UInt64(littleEndian: word))
                if special != 0 { break }
                cursor += 8
                target += 8
            }
            if special != 0 {
                cursor += special.trailingZeroBitCount >> 3
                target += special.trailingZeroBitCount >> 3
            } else if cursor >= stop {
                break
            }
            let byte = cursor.pointee
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") {
                target[0] = UInt8(ascii: "\\")
                target[1] = byte
                target += 2
                cursor += 1
            } else if byte &- 0x20 < 0x60 {
                target[0] = byte
                target += 1
                cursor += 1
            } else if byte < 0x20 {
                target += storeEscape(byte, at: target)
                cursor += 1
            } else {
                let (read, written) = copySequence(cursor, end, to: target, &isExact)
                cursor += read
                target += written
            }
        }
        return (cursor, target)
    }

    /// Copies one well-formed UTF-8 sequence, or U+FFFD in place of an ill-formed one.
    private static func copySequence(
        _ cursor: UnsafePointer<UInt8>, _ end: UnsafePointer<UInt8>, to target: UnsafeMutablePointer<UInt8>,
        _ isExact: inout Bool
    ) -> (read: Int, written: Int) {
        let step = utf8Step(cursor, end)
        guard step > 0 else {
            isExact = false
            return (-step, storeUTF8(0xFFFD, at: target))
        }
        for position in 0..<step { target[position] = cursor[position] }
        return (step, step)
    }

    /// - Parameter byte: a control character.
    private static func storeEscape(_ byte: UInt8, at target: UnsafeMutablePointer<UInt8>) -> Int {
        target[0] = UInt8(ascii: "\\")
        switch byte {
        case 0x08: target[1] = UInt8(ascii: "b")
        case 0x09: target[1] = UInt8(ascii: "t")
        case 0x0A: target[1] = UInt8(ascii: "n")
        case 0x0C: target[1] = UInt8(ascii: "f")
        case 0x0D: target[1] = UInt8(ascii: "r")
        default:
            target[1] = UInt8(ascii: "u")
            target[2] = UInt8(ascii: "0")
            target[3] = UInt8(ascii: "0")
            target[4] = HexText.upperDigit(byte >> 4)
            target[5] = HexText.upperDigit(byte & 15)
            return 6
        }
        return 2
    }
}

import Glibc

/// Turns the bytes of a user's file into text. It never guesses an encoding, because a wrong guess changes names,
/// passwords and values without an error.
package enum TextDecoding {
    /// The encodings that a user can declare. `packaging/gconv-modules` lists their iconv modules.
    package enum Encoding: String, Sendable, CaseIterable {
        case utf8 = "utf-8"
        case gbk, gb18030, big5
        case windows1252 = "windows-1252"

        /// Returns the offset of the first character which suggests that a file declared with this encoding is UTF-8
        /// without a byte order mark. Short Chinese text is often valid UTF-8 by chance, but as sequences of two bytes.
        ///
        /// Releases up to 0.5.0 read exactly these files as UTF-8, so a change would give stored tables another meaning.
        func signOfUTF8(in file: [UInt8]) -> Int? {
            guard self != .utf8, !file.starts(with: byteOrderMark), String(validating: file, as: UTF8.self) != nil
            else { return nil }
            return file.firstIndex { $0 >= (self == .windows1252 ? 0x80 : 0xE0) }
        }
    }

    /// A failure names the place and the cause of the first bytes that are not text. It never quotes them, since they
    /// may be secret.
    package struct Failure: Error, CustomStringConvertible {
        package let position: SourcePosition
        /// The cause is the predicate of a sentence about the line, such as "is not UTF-8 text".
        package let cause: String
        package let next: String
        /// It is true if the file has neither a byte order mark nor a declared encoding, and a declaration may help.
        package fileprivate(set) var mayNeedEncoding = false

        package var description: String { "line \(position.line) \(cause); \(next)" }

        init(after text: ArraySlice<UInt8>, _ cause: String, next: String) {
            position = SourceFile(name: "", bytes: Array(text)).position(ofByte: text.count)
            (self.cause, self.next) = (cause, next)
        }
    }

    package static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]
    private static let saveAsUTF8 = "save the file as UTF-8"
    private static let saveAsCSV = "save the file as \"CSV UTF-8\""

    /// Returns the file's text as UTF-8 without a byte order mark.
    ///
    /// - Parameter declared: applies unless the file begins with the byte order mark of UTF-8 or UTF-16.
    package static func utf8(_ file: [UInt8], declared: Encoding = .utf8) throws(Failure) -> [UInt8] {
        if file.starts(with: [0x50, 0x4B, 0x03, 0x04]) || file.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) {
            throw Failure(after: [], "begins a spreadsheet workbook or an archive, not text", next: saveAsCSV)
        }
        if file.starts(with: [0xFF, 0xFE, 0, 0]) || file.starts(with: [0, 0, 0xFE, 0xFF]) {
            throw Failure(after: [], "is UTF-32 text, which is not supported", next: saveAsUTF8)
        }
        if file.starts(with: [0xFF, 0xFE]) || file.starts(with: [0xFE, 0xFF]) {
            return try marked(fromUTF16(file), as: "UTF-16")
        }
        if file.starts(with: byteOrderMark) { return try marked(fromUTF8(Array(file[3...])), as: "UTF-8") }
        return try unmarked(file, declared: declared)
    }

    private static func marked(_ decoded: Decoded, as name: String) throws(Failure) -> [UInt8] {
        let (text, isComplete) = decoded
        if let nul = text.firstIndex(of: 0) {
            throw Failure(after: text[..<nul], "contains a NUL character", next: "delete that character")
        }
        guard isComplete else {
            throw Failure(
                after: text[...], "is not \(name) text, although the file begins with that byte order mark",
                next: "the file is cut off or mixes encodings, so copy or export it again")
        }
        return text
    }

    private static func unmarked(_ file: [UInt8], declared: Encoding) throws(Failure) -> [UInt8] {
        // UTF-16 without a mark is often valid in the other encodings, but each of its ASCII characters has a zero byte.
        if let nul = file.firstIndex(of: 0) {
            throw Failure(
                after: file[..<nul], "contains a NUL character, as UTF-16 without a byte order mark does",
                next: "\(saveAsUTF8), or as UTF-16 with a mark")
        }
        guard declared == .utf8 else { return try converted(file, from: declared) }
        let (text, isComplete) = fromUTF8(file)
        guard isComplete else {
            // A declared encoding would garble the earlier lines.
            let isMixed = text[..<(text.lastIndex(of: 0x0A) ?? 0)].contains { $0 >= 0xE0 }
            let next = isMixed ? "earlier lines are, so write this one again in UTF-8" : saveAsUTF8
            var failure = Failure(after: text[...], "is not UTF-8 text", next: next)
            failure.mayNeedEncoding = !isMixed
            throw failure
        }
        return text
    }

    /// The text ends before the first invalid sequence.
    private typealias Decoded = (text: [UInt8], isComplete: Bool)

    private static func fromUTF8(_ bytes: [UInt8]) -> Decoded {
        String(validating: bytes, as: UTF8.self) != nil ? (bytes, true) : transcoded(bytes, from: UTF8.self)
    }

    /// The standard library needs no iconv module for UTF-16, which Excel and Windows PowerShell write.
    private static func fromUTF16(_ file: [UInt8]) -> Decoded {
        let units = file.withUnsafeBytes { Array($0.bindMemory(to: UInt16.self)) }
        let native = units[0] == 0xFEFF ? units : units.map(\.byteSwapped)
        let (text, isComplete) = transcoded(native.dropFirst(), from: UTF16.self)
        return (text, isComplete && file.count.isMultiple(of: 2))
    }

    private static func transcoded<Form: Unicode.Encoding>(_ units: some Sequence<Form.CodeUnit>, from form: Form.Type)
        -> Decoded
    {
        var text: [UInt8] = []
        let hasError = transcode(units.makeIterator(), from: form, to: UTF8.self, stoppingOnError: true) {
            text.append($0)
        }
        return (text, !hasError)
    }

    private static func converted(_ file: [UInt8], from encoding: Encoding) throws(Failure) -> [UInt8] {
        if let offset = encoding.signOfUTF8(in: file) {
            throw Failure(
                after: file[..<offset], "looks like UTF-8 text, but the declared encoding is \(encoding.rawValue)",
                next: "remove `encoding` if the file is UTF-8, or save it with a byte order mark, as \"CSV UTF-8\"")
        }
        let converter = iconv_open("UTF-8", encoding == .gbk ? "GB18030" : encoding.rawValue)
        guard Int(bitPattern: converter) != -1 else {
            throw Failure(
                after: [], "cannot be read, because this system's iconv lacks \(encoding.rawValue)", next: saveAsCSV)
        }
        defer { iconv_close(converter) }
        var input = file.map { CChar(bitPattern: $0) }
        var output = [CChar](repeating: 0, count: 3 * file.count)
        var left = (input: input.count, output: output.count)
        input.withUnsafeMutableBufferPointer { input in
            output.withUnsafeMutableBufferPointer { output in
                var places = (input: input.baseAddress, output: output.baseAddress)
                _ = iconv(converter, &places.input, &left.input, &places.output, &left.output)
            }
        }
        let text = output.dropLast(left.output).map { UInt8(bitPattern: $0) }
        guard left.input == 0 else {
            throw Failure(
                after: text[...], "is not \(encoding.rawValue) text", next: "correct `encoding`, or \(saveAsCSV)")
        }
        // GB18030 has a byte order mark of its own.
        return text.starts(with: byteOrderMark) ? Array(text[3...]) : text
    }
}

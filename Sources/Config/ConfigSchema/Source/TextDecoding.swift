import Glibc

/// Turns the bytes of a user's file into text. It never guesses an encoding, because a wrong guess changes names,
/// passwords and values without an error.
package enum TextDecoding {
    /// The encodings that a user can declare. `packaging/gconv-modules` lists their iconv modules.
    package enum Encoding: String, Sendable, CaseIterable {
        case utf8 = "utf-8"
        case gbk, gb18030, big5
        case windows1252 = "windows-1252"
    }

    /// The place and the cause of the first bytes that are not text. It never quotes them, since they may be secret.
    package struct Failure: Error, CustomStringConvertible {
        package let position: SourcePosition
        /// The cause is the predicate of a sentence about the line, such as "is not UTF-8 text".
        package let cause: String

        package var description: String { "line \(position.line) \(cause); save the file as UTF-8" }
    }

    package static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// Returns the file's text as UTF-8 without a byte order mark.
    ///
    /// - Parameter declared: applies unless the file begins with the byte order mark of UTF-8 or UTF-16.
    package static func utf8(_ file: [UInt8], declared: Encoding = .utf8) throws(Failure) -> [UInt8] {
        guard !file.starts(with: [0x50, 0x4B, 0x03, 0x04]), !file.starts(with: [0xD0, 0xCF, 0x11, 0xE0]) else {
            throw Failure(after: [], "begins a spreadsheet workbook or an archive, not CSV or other text")
        }
        let isUTF16 = file.starts(with: [0xFF, 0xFE]) || file.starts(with: [0xFE, 0xFF])
        let hasMark = file.starts(with: byteOrderMark)
        let (name, (text, isComplete)) =
            if isUTF16 {
                ("UTF-16", fromUTF16(file))
            } else if hasMark || declared == .utf8 {
                ("UTF-8", fromUTF8(hasMark ? Array(file[3...]) : file))
            } else {
                (declared.rawValue, try converted(file, from: declared))
            }
        // UTF-16 without a mark is often valid in the other encodings, but each of its ASCII characters has a zero byte.
        if let nul = text.firstIndex(of: 0) {
            throw Failure(after: text[..<nul], "contains a NUL character, as UTF-16 without a byte order mark does")
        }
        guard isComplete else { throw Failure(after: text[...], "is not \(name) text") }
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

    private static func converted(_ file: [UInt8], from encoding: Encoding) throws(Failure) -> Decoded {
        let converter = iconv_open("UTF-8", encoding == .gbk ? "GB18030" : encoding.rawValue)
        guard Int(bitPattern: converter) != -1 else {
            throw Failure(after: [], "cannot be read, because this system's iconv lacks \(encoding.rawValue)")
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
        return (output.dropLast(left.output).map { UInt8(bitPattern: $0) }, left.input == 0)
    }
}

extension TextDecoding.Failure {
    fileprivate init(after text: ArraySlice<UInt8>, _ cause: String) {
        self.init(position: SourceFile(name: "", bytes: Array(text)).position(ofByte: text.count), cause: cause)
    }
}

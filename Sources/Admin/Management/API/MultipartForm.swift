import Control

/// A `multipart/form-data` body, as `curl -F filename=@users.csv` sends it. [RFC 7578]
enum MultipartForm {
    /// The content of the part with that name.
    /// - Returns: nil if the body is not such a form.
    static func field(_ name: String, in body: [UInt8], contentType: String?) throws(ControlError) -> [UInt8]? {
        guard let contentType, contentType.lowercased().hasPrefix("multipart/form-data") else { return nil }
        let missing = ControlError(.invalid, "the form has no complete part \"\(name)\"\nNext: curl -F \(name)=@FILE")
        guard let boundary = parameter("boundary", in: contentType[...]), (1...70).contains(boundary.utf8.count) else {
            throw missing
        }
        // The text before the first boundary and after the last one is not a part.
        let parts = ("\r\n".utf8 + body).split(
            separator: Array("\r\n--\(boundary)".utf8), omittingEmptySubsequences: false)
        for part in parts.dropFirst().dropLast() {
            guard let gap = part.prefix(8192).firstRange(of: "\r\n\r\n".utf8) else { continue }
            let headers = String(decoding: part[..<gap.lowerBound], as: UTF8.self).split(whereSeparator: \.isNewline)
            let disposition = headers.first { $0.lowercased().hasPrefix("content-disposition:") }
            if disposition.flatMap({ parameter("name", in: $0) }) == name { return Array(part[gap.upperBound...]) }
        }
        throw missing
    }

    private static func parameter(_ name: String, in header: Substring) -> String? {
        header.split(separator: ";").map { $0.drop(while: \.isWhitespace) }.first {
            $0.lowercased().hasPrefix(name + "=")
        }
        .map { $0.dropFirst(name.count + 1).filter { $0 != "\"" } }
    }
}

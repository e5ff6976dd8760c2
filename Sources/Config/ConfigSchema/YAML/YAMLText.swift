/// Checks of the bytes that libyaml would report less clearly.
enum YAMLText {
    /// Finds the first bytes that are not text, or the first character that YAML does not allow. [YAML 1.2.2 §5.1]
    static func encodingProblem(_ source: SourceFile) -> ConfigProblem? {
        if let problem = source.encodingProblem { return problem }
        var index = 0
        for scalar in String(decoding: source.bytes, as: UTF8.self).unicodeScalars {
            switch scalar.value {
            case 0x09, 0x0A, 0x0D, 0x85: break
            case ..<0x20, 0x7F...0x9F, 0xFFFE, 0xFFFF:
                let code = (scalar.value < 16 ? "0" : "") + String(scalar.value, radix: 16, uppercase: true)
                return ConfigProblem(
                    .encoding, "the control character 0x\(code) is not allowed", hint: "write it as an escape",
                    in: source, at: source.position(ofScalar: index))
            default: break
            }
            index += 1
        }
        return nil
    }

    /// The offset behind `&anchor` and `!tag` (in any order) and the white space around them.
    static func skipProperties(_ bytes: [UInt8], from start: Int, to end: Int) -> Int {
        var index = start
        while index < end {
            switch bytes[index] {
            case 0x20, 0x09, 0x0A, 0x0D: index += 1
            case UInt8(ascii: "&"), UInt8(ascii: "!"):
                while index < end, ![0x20, 0x09, 0x0A, 0x0D].contains(bytes[index]) { index += 1 }
            default: return index
            }
        }
        return start
    }
}

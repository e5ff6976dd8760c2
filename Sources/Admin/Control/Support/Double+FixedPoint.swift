import Glibc

extension Double {
    /// As `printf("%.2f")` writes it, with this number of decimals.
    package func fixedPoint(_ decimals: Int32) -> String {
        let count = Int(withVaList([decimals, self]) { vsnprintf(nil, 0, "%.*f", $0) })
        var buffer = [CChar](repeating: 0, count: count + 1)
        _ = withVaList([decimals, self]) { vsnprintf(&buffer, count + 1, "%.*f", $0) }
        return String(decoding: buffer.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}

import Buffers

/// Adds the parameters that are computed for each request to its URL.
enum URLQuery {
    /// Appends a parameter, and removes others of that name: a pasted URL or a redirect may carry an old value.
    /// - Parameter url: without a fragment.
    static func set(_ name: String, to value: String, in url: OutputBuffer) {
        let start = url.bytes.firstIndex(of: UInt8(ascii: "?")) ?? url.count
        let name = PercentEncoding.encode(name)
        let others = url.bytes[start...].dropFirst().split(separator: UInt8(ascii: "&")).map(Array.init).filter {
            !$0.prefix { $0 != UInt8(ascii: "=") }.elementsEqual(name.utf8)
        }
        url.truncate(to: start)
        url.append(UInt8(ascii: "?"))
        for parameter in others {
            url.append(parameter)
            url.append(UInt8(ascii: "&"))
        }
        url.append(name + "=" + PercentEncoding.encode(value))
    }
}

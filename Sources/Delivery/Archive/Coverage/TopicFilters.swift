/// Compares topic filters as sets of topics. A wildcard at the first level matches no topic that begins with `$`.
/// [MQTT-4.7.2-1]
package enum TopicFilters {
    private typealias Level = ArraySlice<UInt8>

    private static let one = Level("+".utf8)
    private static let rest = Level("#".utf8)

    private static func levels(_ filter: String) -> [Level] {
        Array(filter.utf8).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    }

    private static func isReserved(_ levels: [Level]) -> Bool { levels[0].first == UInt8(ascii: "$") }

    /// The filter of the topics that both match; nil if there are none.
    package static func intersection(_ first: String, _ second: String) -> String? {
        let (a, b) = (levels(first), levels(second))
        guard isReserved(a) == isReserved(b) else { return nil }
        var common: [Level] = []
        for index in 0..<max(a.count, b.count) {
            let (left, right) = (a.dropFirst(index).first, b.dropFirst(index).first)
            if left == rest || right == rest {
                common += (left == rest ? b : a).dropFirst(index)
                break
            }
            guard let left, let right, left == right || left == one || right == one else { return nil }
            common.append(left == one ? right : left)
        }
        return String(decoding: Array(common.joined(separator: "/".utf8)), as: UTF8.self)
    }

    /// Whether each topic of `wanted` matches one of the filters.
    package static func cover(_ filters: [String], _ wanted: String) -> Bool {
        let wanted = levels(wanted)
        var candidates = filters.map(levels).filter { isReserved($0) == isReserved(wanted) }
        var index = 0
        while !candidates.isEmpty {
            if candidates.contains(where: { $0.count == index + 1 && $0[index] == rest }) { return true }
            let endsHere = candidates.contains { $0.count == index }
            guard let level = wanted.dropFirst(index).first ?? (wanted.last == rest ? rest : nil) else {
                return endsHere
            }
            // `a/#` stands for `a` and `a/+/#`.
            guard level != rest || index == 0 || endsHere else { return false }
            candidates.removeAll { $0.count == index || $0[index] != one && $0[index] != level }
            index += 1
        }
        return false
    }
}

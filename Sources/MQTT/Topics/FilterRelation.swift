/// Compares valid topic filters as sets of topics. A wildcard at the first level matches no topic that begins with `$`.
/// [MQTT-4.7.2-1]
package enum FilterRelation {
    private typealias Level = ArraySlice<UInt8>

    private static let singleLevel = Level("+".utf8)
    private static let multiLevel = Level("#".utf8)

    /// Whether some topic matches both.
    package static func overlap(_ first: String, _ second: String) -> Bool { intersection(first, second) != nil }

    /// Whether each topic of `filter` matches `wider` too. Unlike ``cover(_:_:)``, it does not count `#` as a subset of
    /// `+/#`.
    package static func isSubset(_ filter: String, of wider: String) -> Bool {
        filter == "#" ? wider == "#" : cover([wider], filter)
    }

    /// The filter of the topics that both match; nil if there are none.
    package static func intersection(_ first: String, _ second: String) -> String? {
        let (a, b) = (levels(first), levels(second))
        guard isReserved(a) == isReserved(b) else { return nil }
        var common: [Level] = []
        for index in 0..<max(a.count, b.count) {
            let (left, right) = (a.dropFirst(index).first, b.dropFirst(index).first)
            if left == multiLevel || right == multiLevel {
                common += (left == multiLevel ? b : a).dropFirst(index)
                break
            }
            guard let left, let right, left == right || left == singleLevel || right == singleLevel else { return nil }
            common.append(left == singleLevel ? right : left)
        }
        return String(decoding: Array(common.joined(separator: "/".utf8)), as: UTF8.self)
    }

    /// Whether each topic of `wanted` matches one of the filters.
    package static func cover(_ filters: [String], _ wanted: String) -> Bool {
        let wanted = levels(wanted)
        var candidates = filters.map(levels).filter { isReserved($0) == isReserved(wanted) }
        var index = 0
        while !candidates.isEmpty {
            if candidates.contains(where: { $0.count == index + 1 && $0[index] == multiLevel }) { return true }
            let endsHere = candidates.contains { $0.count == index }
            guard let level = wanted.dropFirst(index).first ?? (wanted.last == multiLevel ? multiLevel : nil) else {
                return endsHere
            }
            // `a/#` stands for `a` and `a/+/#`.
            guard level != multiLevel || index == 0 || endsHere else { return false }
            candidates.removeAll { $0.count == index || $0[index] != singleLevel && $0[index] != level }
            index += 1
        }
        return false
    }

    private static func levels(_ filter: String) -> [Level] {
        Array(filter.utf8).split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
    }

    private static func isReserved(_ levels: [Level]) -> Bool { levels[0].first == UInt8(ascii: "$") }
}

import Buffers
import TestSupport
import Testing
import Topics

private func bytes<R>(_ text: String, _ body: (Bytes) -> R) -> R {
    var text = text
    return text.withUTF8 { body(Bytes($0)) }
}

struct TopicIndexTests {
    private func matches(_ index: TopicIndex<Int>, _ topic: String) -> [Int] {
        var found: [Int] = []
        bytes(topic) { index.match($0) { found.append($0.pointee) } }
        return found.sorted()
    }

    @Test(arguments: [
        ("a/b", ["a/b", "a/+", "+/b", "+/+", "a/#", "#", "a/b/#"]),
        ("a", ["a", "+", "#", "a/#"]),
        ("a/", ["a/", "a/+", "a/#", "+/+", "#"]),
        ("$SYS/x", ["$SYS/x", "$SYS/+", "$SYS/#"]),
        ("/", ["/", "+/+", "+/", "/+", "#", "/#"]),
    ])
    func `a topic finds exactly the filters that match it [MQTT-4.7]`(topic: String, filters: [String]) {
        let all = [
            "a/b", "a/+", "+/b", "+/+", "a/#", "#", "a/b/#", "a", "+", "a/", "$SYS/x", "$SYS/+", "$SYS/#", "/", "+/",
            "/+",
            "/#", "b", "a/b/c", "+/x",
        ]
        let index = TopicIndex<Int>()
        for (number, filter) in all.enumerated() { bytes(filter) { index.insert(number, filter: $0) } }
        let expected = all.enumerated().filter { _, filter in
            bytes(filter) { filter in bytes(topic) { TopicSyntax.matches(filter: filter, topic: $0) } }
        }
        #expect(matches(index, topic) == expected.map(\.offset))
        for filter in filters { #expect(matches(index, topic).contains(all.firstIndex(of: filter) ?? -1), "\(filter)") }
    }

    @Test func `inserting and removing at random agrees with matching every filter by itself`() {
        let seed = TestSize.seed
        var random = SplitMix64(seed: seed)
        let levels = ["a", "ab", "b", "", "+", "device", String(repeating: "long", count: 10), "$x", "长"]
        let index = TopicIndex<Int>()
        var filters: [Int: String] = [:]
        for step in 0..<6000 {
            if Int.random(in: 0..<3, using: &random) > 0 || filters.isEmpty {
                var parts = (0..<Int.random(in: 1...4, using: &random)).compactMap { _ in
                    levels.randomElement(using: &random)
                }
                if Int.random(in: 0..<4, using: &random) == 0 { parts.append("#") }
                let filter = parts.joined(separator: "/")
                guard bytes(filter, { TopicSyntax.isFilter($0) }) else { continue }
                filters[step] = filter
                bytes(filter) { index.insert(step, filter: $0) }
            } else if let (number, filter) = filters.randomElement(using: &random) {
                filters[number] = nil
                #expect(bytes(filter) { index.remove(filter: $0) { $0 == number } } == 1, "seed \(seed)")
            }
            guard step % 20 == 0 else { continue }
            let topic = (0..<Int.random(in: 1...5, using: &random))
                .compactMap { _ in levels.filter { $0 != "+" }.randomElement(using: &random) }.joined(separator: "/")
            let expected = filters.filter { _, filter in
                bytes(filter) { filter in bytes(topic) { TopicSyntax.matches(filter: filter, topic: $0) } }
            }
            #expect(matches(index, topic) == expected.keys.sorted(), "seed \(seed), topic \(topic)")
            #expect(index.count == filters.count, "seed \(seed)")
        }
        var listed: [Int: String] = [:]
        index.forEach { filter, numbers in
            for number in numbers { listed[number] = String(decoding: filter, as: UTF8.self) }
        }
        #expect(listed == filters, "seed \(seed)")
        #expect(index.filterCount == Set(filters.values).count, "seed \(seed)")
    }

    @Test func `a filter per device is found while the index grows and shrinks`() {
        let index = TopicIndex<Int>()
        let devices = 0..<5000
        for device in devices { bytes("device/\(device)/+/temp") { index.insert(device, filter: $0) } }
        for device in devices where device % 50 != 0 {
            #expect(bytes("device/\(device)/+/temp") { index.remove(filter: $0) { _ in true } } == 1)
        }
        for device in devices {
            #expect(matches(index, "device/\(device)/a/temp") == (device % 50 == 0 ? [device] : []))
        }
        for topic in ["device/50", "device/50/a", "device/50/a/te", "device/50/a/temps", "device/50/a/temp/x"] {
            #expect(matches(index, topic).isEmpty, "\(topic)")
        }
        #expect(bytes("device/50/+") { index.elements(filter: $0) }.isEmpty)
    }

    @Test func `the index releases its elements`() {
        final class Element {}
        var elements = (0..<20).map { _ in Element() }
        do {
            let index = TopicIndex<Element>()
            for (number, element) in elements.enumerated() {
                bytes(["a/+/c", "a/#", "a/b/c/\(number)"][number % 3]) { index.insert(element, filter: $0) }
            }
            #expect(bytes("a/#") { index.remove(filter: $0) { _ in true } } == 7)
        }
        let released = elements.indices.count { isKnownUniquelyReferenced(&elements[$0]) }
        #expect(released == elements.count)
    }

    @Test(arguments: [
        ("$share/g/a/b", "g", "a/b"), ("$queue/t/#", "$queue", "t/#"), ("$share/g/+", "g", "+"),
    ])
    func `a shared subscription is taken apart into group and filter [MQTT-4.8.2-1]`(
        text: String, group: String, filter: String
    ) {
        #expect(SharedFilter(text)?.group == group)
        #expect(SharedFilter(text)?.filter == filter)
    }

    @Test func `an ordinary filter is no shared subscription`() {
        #expect(SharedFilter("a/$share/g/b") == nil)
        #expect(SharedFilter("$shared/g/b") == nil)
    }
}

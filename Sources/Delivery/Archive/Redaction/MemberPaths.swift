import Buffers

/// The payload members to redact. Each path matches the members whose own path ends with it. Arrays do not count in a path.
///
/// The searches use the end of `scratch` and give it back.
struct MemberPaths: Sendable {
    /// None is empty.
    private let paths: [[MemberName]]

    /// - Parameter names: such as `password` or `card.number`.
    init(_ names: [String]) {
        paths = names.flatMap { name in
            let path = (name.hasPrefix("payload.") ? name.dropFirst(8) : name[...]).split(separator: ".")
            // A member's own name may have dots.
            return [path.map(MemberName.init), name.contains(".") ? [MemberName(name)] : []].filter { !$0.isEmpty }
        }
    }

    /// A quick test: false if no part of the text has a path's last name, in any encoding.
    func mayOccur(in text: Bytes, scratch: OutputBuffer) -> Bool {
        !paths.isEmpty && DecodedLayers.contain(text, scratch: scratch, where: hasLastName)
    }

    /// - Parameter parents: the names of the JSON members around the text, with which a path may begin.
    func occur(
        in text: Bytes, as use: NameSearch.Use, below parents: some BidirectionalCollection<Bytes>,
        scratch: OutputBuffer
    ) -> Bool {
        DecodedLayers.contain(text, scratch: scratch) { layer in
            guard hasLastName(layer) else { return false }
            let search = NameSearch(layer)
            return paths.contains { path in
                (0...min(path.count - 1, parents.count)).contains { outer in
                    zip(path, parents.suffix(outer)).allSatisfy { $0.equals($1) }
                        && search.contains(path[outer...], as: use)
                }
            }
        }
    }

    private func hasLastName(_ text: Bytes) -> Bool { paths.contains { $0[$0.count - 1].occurs(in: text) } }
}

package import RuleEngine

package struct TransformationDefinition: Sendable {
    package let transformation: MessageTransformation
    package let isEnabled: Bool
    var place: TransformationPlace
}

/// Transformations run in the order of their places. Nodes that have the same files, maybe in different folders, may each
/// own some of their objects. So neither the owner nor the folder counts.
package struct TransformationPlace: Sendable, Comparable {
    var isFromAPI: Bool
    private let fileName: String
    private let index: Int
    /// Decides between the versions of a file while nodes differ.
    private let name: String

    /// - Parameter index: among the transformations of its file.
    package init(name: String, file: String, index: Int, isFromAPI: Bool = false) {
        self.name = name
        fileName = String(file.split(separator: "/").last ?? "")
        self.index = index
        self.isFromAPI = isFromAPI
    }

    package static func < (a: Self, b: Self) -> Bool {
        (a.isFromAPI ? 1 : 0, a.fileName, a.index, a.name) < (b.isFromAPI ? 1 : 0, b.fileName, b.index, b.name)
    }
}

extension TransformationPlace {
    /// By the name of each transformation.
    package static func all(in documents: RuleDocuments) -> [String: TransformationPlace] {
        var counts: [String: Int] = [:]
        return documents[.transformation].reduce(into: [:]) { places, entry in
            let file = entry.key.source.name
            places[entry.name] = TransformationPlace(name: entry.name, file: file, index: counts[file, default: 0])
            counts[file, default: 0] += 1
        }
    }
}

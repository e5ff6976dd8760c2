package import RuleEngine

/// How the archived messages fare under one declaration or validation.
package struct CheckTally: Sendable {
    /// `payload:orders` or `validation:orders`.
    package let id: String
    package let onInvalid: PayloadDeclaration.InvalidAction
    package private(set) var checked = 0
    package private(set) var invalid = 0
    /// The first messages that are invalid for different reasons.
    package private(set) var firstFaults: [ArchiveRun.Failure] = []

    private static let maxFaults = 3

    mutating func count(_ fault: PayloadFault?, file: String, line: Int) {
        checked += 1
        guard let fault else { return }
        invalid += 1
        guard firstFaults.count < Self.maxFaults, !firstFaults.contains(where: { $0.text == fault.description }) else {
            return
        }
        firstFaults.append(ArchiveRun.Failure(file: file, line: line, text: fault.description))
    }
}

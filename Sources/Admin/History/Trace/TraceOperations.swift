import Archive
import ConfigSchema
package import Control
import JSONTree

package enum TraceOperations {
    package struct Probe: ControlMessage {
        package var id: String
        package var topic: String?
        /// Whether to leave out the sinks' latest requests.
        var isRecorded: Bool?
        /// When it went to its subscribers, in milliseconds since 1970.
        var publishedAt: Int64?
    }

    static let all: [any AnyControlOperation] = [message, here, StateEvidence.here]

    package static let message = ControlOperation<Target, MessageTrace>.query("trace.message") {
        plane, caller, target in
        let id = target.id.uppercased()
        var trace = try TraceAssembly.trace(of: id, plane, caller)
        // A delayed message may have become due between the search and the nodes' answers.
        if trace.steps.isEmpty, try TraceSearch.hasRows(of: id, plane) {
            trace = try TraceAssembly.trace(of: id, plane, caller)
        }
        guard !trace.steps.isEmpty || !trace.missingNodes.isEmpty else {
            let losses = ArchiveGap.sentences(missing: [], gaps: trace.gaps) { Timestamp.rfc3339(milliseconds: $0) }
            throw ControlError(
                .notFound, "nothing is known about this message\n" + (losses + trace.notes).joined(separator: "\n"),
                details: ["coverage": JSONValue(try ControlJSON.encode(trace.coverage ?? [])) ?? .null])
        }
        return trace
    }

    static let here = ControlOperation<Probe, MessageTrace>.query("trace.here") { plane, _, probe in
        try NodeTrace.make(probe, plane)
    }.slow
}

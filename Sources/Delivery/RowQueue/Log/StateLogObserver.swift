package import Buffers

/// Follows the rules' state in a ``SharedRowLog``. It is called on any thread, and must not block.
package protocol StateLogObserver: AnyObject, Sendable {
    /// The log's conditions or its leadership have changed.
    func logChanged()
    /// These queues of rules' state have got entries or metadata.
    func queuesGrew(_ queues: [StateQueue])
    /// From another node's ``SharedRowLog/broadcast(stateReport:)``.
    func received(stateReport: Bytes)
}

/// One of the queues of a ``StateName``.
package struct StateQueue: Sendable {
    package let state: StateName
    package let part: StateName.Part
    package let id: UInt64
}

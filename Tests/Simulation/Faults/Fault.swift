/// What goes wrong for a while, at one node unless it says otherwise.
enum Fault: CaseIterable {
    case kill, powerLoss, freeze
    /// All nodes lose power at once.
    case blackout
    case cutLink, oneWayCut, isolation
    /// Its connections are reset, and it can only open new ones itself.
    case closedPort
    case wrongClock
    /// Of all links.
    case delay
    case readErrors, fullDisk, slowDisk, stalledDisk, flippedByte
    /// The disks of all nodes stall.
    case stalledStorage
    /// All receivers refuse each row.
    case refusingReceivers
    case noWayToReceivers
}

/// A fault that has begun.
struct FaultRecord {
    let fault: Fault
    let node: String
    /// The other ends of the links that it cuts.
    let peers: [String]
    let during: ClosedRange<Int64>
}

/// What goes wrong for a while, at one node unless it says otherwise.
enum Fault: CaseIterable {
    case kill, powerLoss, freeze
    /// The process runs only for moments, as on a starved CPU.
    case stutter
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
    /// Each sync of the Raft logs takes long, on all nodes.
    case slowSyncs
    /// All receivers refuse each row.
    case refusingReceivers
    case noWayToReceivers

    static let cuttingLinks: Set<Fault> = [.cutLink, .oneWayCut, .isolation, .closedPort]
    /// A stalled disk may block the shards too.
    static let delayingLinks = cuttingLinks.union([.freeze, .stutter, .delay, .slowDisk, .stalledDisk, .stalledStorage])

    /// Milliseconds. The nodes keep serving during these, but too slowly for a ``Probe``, so they end within the
    /// ``Streaks/tolerance``.
    var maxDuration: Int64 { self == .stutter || self == .slowSyncs ? 6000 : .max }
}

/// A fault that has begun.
struct FaultRecord {
    let fault: Fault
    let node: String
    /// The other ends of the links that it cuts.
    let peers: [String]
    let during: ClosedRange<Int64>
}

import ConfigSchema
import Glibc

/// The budget that the queues of actions, dead letters and persistent sessions share. [ADR-0079]
package struct QueueSettings: Sendable {
    /// This is nil if only the disk's size limits the budget.
    package var diskBytes: Int?
    package var memoryBytes: Int

    init(_ keys: KeySection) {
        diskBytes =
            keys.declare(
                "disk_budget", .byteSize(.kilobytes(64) ... .gigabytes(1 << 20)), emqx: .absent,
                doc: "Maximum size of all queues on this node's disk. They never take more than four fifths of the "
                    + "space that the disk has for them.")?.bytes
        let machine = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
        memoryBytes =
            keys.declare(
                "memory_budget", .byteSize(.kilobytes(64) ... .gigabytes(1 << 20)), emqx: .absent,
                doc: "Maximum memory for the index of those queues, at 24 bytes for each row or message. "
                    + "Defaults to a quarter of the machine's or cgroup's memory.")?.bytes
            ?? ProcessLimits.current.fit(machine / 4, oneIn: 4)
    }
}

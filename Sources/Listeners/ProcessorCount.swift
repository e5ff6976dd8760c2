import NIOCore

package enum ProcessorCount {
    /// The processors that this process may run on, limited by its container's CPU quota.
    package static var available: Int { System.coreCount }
}

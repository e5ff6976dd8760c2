/// What `sluice init` sets a server up as.
package enum SetupRole: String, CaseIterable, Sendable {
    case single, core, replicant
}

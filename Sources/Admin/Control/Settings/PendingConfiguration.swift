/// How the configuration file differs from the active configuration.
package enum PendingConfiguration: Sendable {
    /// The top-level keys that have changed.
    case keys([String])
    /// Why the node would not start with the file.
    case broken(String)
}

/// A file of the folder `Dashboard`, or a page of the manual, as it was at build time. The plugin `EmbedDashboard`
/// generates `DashboardAsset.all`.
package struct DashboardAsset: Sendable {
    /// Relative to the dashboard's URL.
    package let path: String
    let contents: StaticString

    package var bytes: [UInt8] { contents.withUTF8Buffer(Array.init) }
}

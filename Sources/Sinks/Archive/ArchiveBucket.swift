package import Archive
package import RowQueue

package enum ArchiveBucket {
    /// The bucket to which an action uploads; nil unless it is an archive with `upload`.
    package static func target(of action: SinkConfiguration, type: any SinkType) throws(SinkFailure) -> UploadTarget? {
        guard type is ArchiveSinkType, let upload = action.values[ArchiveSinkType.Fields.upload] else { return nil }
        return try S3Fields.target(upload, connector: action.requiredConnector)
    }
}

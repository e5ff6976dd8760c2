import Buffers

extension Alarms {
    package struct Archives: Sendable {
        package let maintenance = AlarmType<(archive: String, reason: String)>(
            "archive_maintenance", .problem, .actions, about: .archive,
            title: ("Archive files cannot be maintained", "无法维护归档文件"),
            meaning: (
                "Files cannot be compressed or deleted.",
                "归档文件无法压缩或删除。请检查磁盘和目录权限。"
            ),
            remedy: "Check the space and the permissions in the data directory's folder archive."
        ) {
            Wording(subject: $0.archive, cause: "files cannot be compressed or deleted: \($0.reason)")
        }

        package let diskLow = AlarmType<(archive: String, notUploaded: Int)>(
            "archive_disk_low", .warning, .disk, about: .archive,
            title: ("The archive's disk is low", "消息归档的磁盘空间不足"),
            meaning: (
                "Less than `retention.min_free` is free, so the oldest files are deleted early.",
                "磁盘剩余空间低于 retention.min_free，最旧的归档文件正被提前删除。请释放磁盘空间。"
            ),
            quietMinutes: 10,
            remedy: "Free or add space on the data directory's disk."
        ) { files in
            let early = files.notUploaded > 0 ? ", \(files.notUploaded) of them before their upload" : ""
            return Wording(
                subject: files.archive,
                cause: "the disk has less free space than retention.min_free, so the oldest files are deleted early"
                    + "\(early); free up space or lower retention.max_bytes")
        }

        package let copies = AlarmType<(archive: String, files: Int, refusal: String?)>(
            "archive_copies", .warning, .actions, about: .archive,
            title: ("Archive files lack copies", "归档文件的副本不足"),
            meaning: (
                "Files have had [too few copies](../reference/archive-storage.md#copies) for a minute, "
                    + "because core nodes are down or short of space.",
                "部分归档文件的副本不足。请启动已宕机的核心节点，或释放它们的磁盘空间。"
            ),
            remedy: "Start the core nodes that are down, and check their disks: sluice ctl cluster status"
        ) {
            Wording(
                subject: $0.archive, details: ["files": .integer($0.files)],
                cause: "\($0.files.counting("file")) of the archive \($0.archive) \($0.files == 1 ? "has" : "have") "
                    + "too few copies; \($0.refusal ?? "start the cores that are down")")
        }

        package let upload = AlarmType<(archive: String, cause: String)>(
            "archive_upload", .warning, .actions, about: .archive,
            title: ("Archive files cannot be uploaded", "归档文件无法上传"),
            meaning: (
                "An [upload to S3](../reference/archive-storage.md#object-storage) has failed.",
                "归档文件上传到 S3 失败，节点会继续重试。请检查对象存储及其连接器。"
            ),
            remedy: "Check the bucket, and the connector that the archive's key upload names."
        ) {
            Wording(subject: $0.archive, cause: $0.cause)
        }
    }
}

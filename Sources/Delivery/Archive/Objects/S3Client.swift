import Buffers

/// An archive's bucket at an S3 service. Each call blocks. Confined to one thread.
package final class S3Client: ObjectStorage {
    /// What a key holds, compared with a file.
    private enum Occupant {
        case none, sameContent, otherContent
        /// The credentials may neither read nor list.
        case unknown(S3Failure)
    }

    /// False once the service has accepted an upload only without `If-None-Match`.
    package var hasConditionalWrites = true
    private let connection: S3Connection
    private let retries: S3Retries

    /// - Parameter isCancelled: polled during a request.
    package init(_ target: UploadTarget, isCancelled: @escaping () -> Bool = { false }) throws(ArchiveError) {
        guard target.isEnabled else { throw ArchiveError(ofBucket: "its connector is disabled") }
        connection = try S3Connection(target, isCancelled: isCancelled)
        retries = S3Retries(
            target.isForReading ? .reading : .uploading,
            health: target.isForReading ? target.readHealth : BucketHealth(), isCancelled: isCancelled)
    }

    private func retrying<Value>(for key: String?, _ attempt: () throws(S3Failure) -> Value) throws(ArchiveError)
        -> Value
    {
        try retries.run(for: key) { hasTimedOut throws(S3Failure) in
            connection.hasTimedOut = hasTimedOut
            return try attempt()
        }
    }

    // MARK: Reading

    package func read(_ key: String, _ range: Range<Int>) throws(ArchiveError) -> [UInt8] {
        try retrying(for: key) { () throws(S3Failure) in
            let response = try connection.get(key, range)
            guard response.status == 206 || range.lowerBound == 0, response.body.count == range.count else {
                let isCutOff = response.body.count < range.count
                throw S3Failure(isCutOff ? .transient : .object, "the server did not return the requested range")
            }
            return response.body
        }
    }

    package func list(prefix: String, after key: String, token: String?) throws(ArchiveError) -> (
        objects: [(key: String, size: Int)], next: String?
    ) {
        var parameters = ["prefix": prefix, "start-after": key]
        parameters["continuation-token"] = token
        let xml = try retrying(for: nil) { () throws(S3Failure) in try connection.list(parameters) }
        let next = xml.text(of: "NextContinuationToken")
        guard let isTruncated = xml.text(of: "IsTruncated"), isTruncated != "true" || next != nil else {
            throw ArchiveError("the server's response is not a list of objects")
        }
        let objects = xml.elements("Contents").compactMap { object in
            object.text(of: "Key").map { ($0, object.text(of: "Size").flatMap { Int($0) } ?? 0) }
        }
        return (objects, isTruncated == "true" ? next : nil)
    }

    // MARK: Uploading

    /// Some services refuse `If-None-Match` and others ignore it, so each attempt first checks that the key is free. Where the
    /// condition works, it also stops a writer that takes the key in between.
    package func create(_ key: String, _ content: ObjectContent) throws(ArchiveError) -> Bool {
        try retrying(for: key) { () throws(S3Failure) in
            let before = try occupant(of: key, content)
            switch before {
            case .sameContent: return true
            case .otherContent: return false
            case .none, .unknown: break
            }
            if hasConditionalWrites, let isStored = try putConditionally(key, content) { return isStored }
            if case .unknown(let denial) = before { throw denial }
            // If this fails too, the condition may not have been the cause.
            hasConditionalWrites = true
            try connection.put(key, content, headers: Self.headers(of: content))
            hasConditionalWrites = false
            return true
        }
    }

    /// - Returns: whether the object has the content; nil if the service may have refused the condition.
    private func putConditionally(_ key: String, _ content: ObjectContent) throws(S3Failure) -> Bool? {
        do throws(S3Failure) {
            try connection.put(key, content, headers: Self.headers(of: content) + ["If-None-Match: *"])
            return true
        } catch {
            if error.kind == .object, error.status == 501 || error.status == 400 { return nil }
            guard error.status == 412 else { throw error }
        }
        switch try occupant(of: key, content) {
        case .sameContent: return true
        case .otherContent: return false
        case .none: throw S3Failure(.transient, "HTTP 412, although there is no such object")
        case .unknown(let denial): throw denial
        }
    }

    /// A bucket with Object Lock demands `Content-MD5`.
    private static func headers(of content: ObjectContent) -> [String] {
        [
            "Content-MD5: \(Base64.encode(content.md5))", "Content-Type: application/zstd",
            "\(S3Connection.hashHeader): \(content.sha256)",
        ]
    }

    private func occupant(of key: String, _ content: ObjectContent) throws(S3Failure) -> Occupant {
        do throws(S3Failure) {
            let found = try connection.get(key, 0..<1)
            return found.storedHash == content.sha256 || content.has(found.entityTag) ? .sameContent : .otherContent
        } catch {
            if error.status == 404, error.kind != .bucket { return .none }
            // The object is empty.
            if error.status == 416 { return .otherContent }
            // A cold object cannot be read. Nor can a missing one, by a key that may list only below a prefix.
            guard error.isDenial else { throw error }
            return try listedOccupant(of: key, content, denial: error)
        }
    }

    private func listedOccupant(of key: String, _ content: ObjectContent, denial: S3Failure) throws(S3Failure)
        -> Occupant
    {
        let listing: S3XML
        do throws(S3Failure) { listing = try connection.list(["prefix": key]) } catch {
            guard error.isDenial else { throw error }
            guard denial.code != "InvalidObjectState" else { throw denial }
            return .unknown(denial)
        }
        guard let object = listing.elements("Contents").first(where: { $0.text(of: "Key") == key }) else {
            return .none
        }
        if content.has(object.text(of: "ETag")) { return .sameContent }
        // The tag of an encrypted object is not its MD5.
        guard object.text(of: "Size") != String(content.size) else { throw denial }
        return .otherContent
    }
}

package import HTTPClient

/// Where an archive's finished files go: a bucket of an S3 service, and how to reach it.
package struct UploadTarget: Sendable {
    package let endpoint: HTTPEndpoint
    /// Of the bucket, without a final slash.
    let url: String
    package let bucket: String
    package let prefix: String
    let signing: HTTPTransfer.AWSSigning
    package var connectTimeout = Duration.seconds(15)
    /// Of a request, besides the time for its bytes.
    package var requestTimeout = Duration.seconds(30)
    /// False while its connector is disabled: nothing is uploaded or read.
    package var isEnabled = true
    private(set) var isForReading = false
    /// Shared by the node's searches.
    let readHealth = BucketHealth()

    /// The PEM file that it presents to the service.
    package var clientCertificateFile: String? {
        isEnabled && url.hasPrefix("https:") ? endpoint.tls.certificateFile : nil
    }

    /// - Parameter url: of the bucket.
    package init(endpoint: HTTPEndpoint, url: String, bucket: String, prefix: String, signing: HTTPTransfer.AWSSigning)
    {
        self.endpoint = endpoint
        self.url = url
        self.bucket = bucket
        self.prefix = prefix
        self.signing = signing
    }

    /// With the timeouts and retries of a query, for which somebody waits.
    package var forReading: UploadTarget {
        var target = self
        target.isForReading = true
        target.connectTimeout = min(connectTimeout, .seconds(5))
        target.requestTimeout = min(requestTimeout, .seconds(10))
        return target
    }

    func key(of name: ArchiveFileName) -> String { prefix + name.description + name.series.suffix }

    /// Nil for an object that is not a file of an archive.
    func name(ofKey key: String) -> ArchiveFileName? {
        guard key.utf8.starts(with: prefix.utf8),
            let series = ArchiveSeries.allCases.first(where: { key.hasSuffix($0.suffix) })
        else { return nil }
        let path = String(decoding: key.utf8.dropFirst(prefix.utf8.count).dropLast(series.suffix.count), as: UTF8.self)
        return ArchiveFileName(path).flatMap { self.key(of: $0) == key ? $0 : nil }
    }

    package func location(of name: ArchiveFileName) -> String { "s3://\(bucket)/\(key(of: name))" }

    /// Stands for the bucket and the prefix. It has 53 bits, which all JSON readers take.
    package var place: Int64 {
        Int64(Array("\(url) \(prefix)".utf8).withUnsafeBytes { BloomFilter.hash($0, seed: 0) } >> 11)
    }

    /// The place in the name of an uploaded file's marker, so that another bucket or prefix gets all files again.
    package var marker: String { String(place, radix: 16) }

    func markerPath(of file: ArchiveFile) -> String { file.hiddenPath("\(marker).uploaded") }

    static func parse(markerFile name: String) -> (stem: String, marker: String)? {
        guard name.hasPrefix("."), name.hasSuffix(".uploaded"), case let rest = name.dropFirst().dropLast(9),
            let dot = rest.lastIndex(of: ".")
        else { return nil }
        return (String(rest[..<dot]), String(rest[dot...].dropFirst()))
    }
}

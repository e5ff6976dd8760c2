import Buffers

/// One request that the calling thread waits for, for the command line.
package enum BlockingRequest {
    package struct Failure: Error {
        package let reason: String
        package let isTimeout: Bool
        /// Whether the server may have received the request.
        package let wasConnected: Bool
    }

    /// - Parameter headers: lines without their line ends.
    package static func send(
        to endpoint: HTTPEndpoint, url: String, options: HTTPTransfer.Options, headers: [String], body: [UInt8],
        timeout: Duration
    ) throws(Failure) -> (status: Int, body: [UInt8]) {
        var result: Result<(status: Int, body: [UInt8]), Failure>?
        do {
            let loop = try HTTPLoop()
            defer { loop.shutDown() }
            let transfer = try HTTPTransfer(HTTPConnector(endpoint, on: loop), options)
            Array(url.utf8).withUnsafeBytes { transfer.url.append($0) }
            headers.flatMap { $0.utf8 + [0] }.withUnsafeBytes { transfer.headers.append(lines: $0) }
            transfer.completion = { response in
                if let status = response.status, response.failure == nil {
                    result = .success((status, Array(response.body)))
                } else {
                    result = .failure(
                        Failure(
                            reason: response.failure?.reason ?? "no response",
                            isTimeout: response.failure?.isTimeout ?? false,
                            wasConnected: response.timings.requestStarted > 0))
                }
            }
            try body.withUnsafeBytes { bytes in
                try transfer.start(body: bytes, timeout: timeout)
                while result == nil { loop.run(until: .max) }
            }
        } catch { throw Failure(reason: "\(error)", isTimeout: false, wasConnected: false) }
        guard let result else { preconditionFailure("The loop runs until there is a result.") }
        return try result.get()
    }
}

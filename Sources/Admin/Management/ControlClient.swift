package import Control
import Glibc
import HTTPClient
import JSONTree

/// Runs operations on a node through its admin socket or its REST API, for the command line.
package struct ControlClient: Sendable {
    package enum Destination: Sendable {
        case socket(path: String)
        case url(String, key: String, secret: String, caFile: String?)
    }

    private let destination: Destination
    private let refusal: ControlError?

    /// - Parameter refusal: thrown instead of sending a change.
    package init(_ destination: Destination, refusingChanges refusal: ControlError? = nil) {
        self.destination = destination
        self.refusal = refusal
    }

    package func run<Request, Response>(_ operation: ControlOperation<Request, Response>, _ request: Request)
        throws(ControlError) -> Response
    {
        if let refusal, operation.isChange { throw refusal }
        return try send(operation.name, ControlJSON.encode(request), seconds: Self.timeout(operation.name))
    }

    /// Runs it on all members of the node's cluster.
    package func gather<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request
    ) throws(ControlError) -> Gathered<Response> {
        if let refusal, operation.isChange { throw refusal }
        return try send(
            operation.name + "?nodes=all", ControlJSON.encode(request), seconds: Self.timeout(operation.name) + 10)
    }

    /// In seconds. A cluster is slow to agree when nodes are down, and `dlq` reads up to its whole queue from disk.
    private static func timeout(_ name: String) -> Int {
        if ["dlq.", "archive.", "trace."].contains(where: name.hasPrefix) || name == "sinks.test" { return 600 }
        // A leave moves the clients and hands over several kinds of data, each within a timeout of its own.
        if ["cluster.join", "cluster.leave"].contains(name) { return 300 }
        return ["cluster.", "rules.", "objects."].contains(where: name.hasPrefix) ? 90 : 15
    }

    private func send<Response: Decodable>(_ target: String, _ body: [UInt8], seconds: Int) throws(ControlError)
        -> Response
    {
        let response: (status: Int, body: [UInt8])
        do { response = try exchange(target, body, seconds: seconds) } catch {
            throw (error as? BlockingRequest.Failure).map { unreachable($0, seconds: seconds) }
                ?? ControlError(.invalid, "\(error)")
        }
        guard response.status == 200 else {
            let error = JSONValue(response.body)
            guard let code = error?["code"]?.string, let message = error?["message"]?.string else {
                throw ControlError(
                    .unreachable, "the server answered with status \(response.status), and is not a Sluice node")
            }
            throw ControlError(ControlError.Kind(rawValue: code) ?? .failed, message)
        }
        do { return try ControlJSON.decode(Response.self, from: response.body) } catch {
            throw ControlError(.failed, "cannot read the node's response: \(error)")
        }
    }

    private func exchange(_ target: String, _ body: [UInt8], seconds: Int) throws -> (status: Int, body: [UInt8]) {
        var options = HTTPTransfer.Options()
        (options.method, options.maxResponseBytes) = ("POST", 1 << 30)
        func send(to base: String, _ configure: (inout HTTPEndpoint) throws -> Void) throws -> (
            status: Int, body: [UInt8]
        ) {
            let address = try HTTPAddress(base + "/api/v5/operations/" + target)
            var endpoint = HTTPEndpoint(address)
            try configure(&endpoint)
            return try BlockingRequest.send(
                to: endpoint, url: address.url, options: options, headers: ["Content-Type: application/json"],
                body: body, timeout: .seconds(seconds))
        }
        switch destination {
        case .socket(let path):
            return try AdminSocket.withShortPath(path) { short in
                try send(to: "http://localhost") { $0.unixSocket = short }
            }
        case .url(let url, let key, let secret, let caFile):
            options.basicCredentials = (key, secret)
            return try send(to: url.replacing(#/(/api(/v5)?)?/*$/#, with: "", maxReplacements: 1)) {
                $0.tls.caFile = caFile
                try $0.tls.checkFiles()
            }
        }
    }

    private func unreachable(_ failure: BlockingRequest.Failure, seconds: Int) -> ControlError {
        switch destination {
        case _ where failure.wasConnected:
            let what =
                failure.isTimeout ? "the node did not answer in \(seconds) s" : "the node exited before it answered"
            return ControlError(
                .unreachable,
                "\(what); the request may have been carried out\nNext: sluice ctl status, then check whether it was")
        case .socket(let path):
            let code = access(path, W_OK) == 0 ? ECONNREFUSED : errno
            guard code != EACCES else {
                return ControlError(
                    .unreachable,
                    "this user has no permission to open the node's admin socket, \(path)\n"
                        + "Next: run the command with sudo, or as the node's user")
            }
            return ControlError(
                .unreachable,
                "no node answers at \(path) (\(String(cString: strerror(code)))); "
                    + "start its service, or run: sluice start --config FILE")
        case .url(let url, _, _, _):
            return ControlError(
                .unreachable, "no node answers at \(url) (\(failure.reason))\nNext: check its dashboard.listeners")
        }
    }
}

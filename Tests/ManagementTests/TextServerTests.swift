import ConfigSchema
import Glibc
import Logging
import Management
import Synchronization
import Testing

/// The port that anybody may ask without authentication.
@Suite struct TextServerTests {
    /// Has no page, and remembers what it was asked for.
    private final class AskedPages: TextPages {
        private let seen = Mutex<[String]>([])
        var asked: [String] { seen.withLock { $0 } }
        var paths: [String] { [] }

        func answer(_ path: String) -> TextAnswer? {
            seen.withLock { $0.append(path) }
            return nil
        }
    }

    /// A page is dear and a request is not. Those behind the first would be made and never sent: a client can't tell.
    @Test func `one page is made for a connection, however many requests come in one piece`() throws {
        let path = "/tmp/sluice-pages-\(UInt64.random(in: .min ... .max))"
        defer { unlink(path) }
        let address = try #require(BindAddress(path: path))
        let pages = AskedPages()
        let server = TextServer([pages], logger: Logger(label: "test"))
        let requests = (0..<20).map { "GET /\($0) HTTP/1.1\r\nhost: h\r\n\r\n" }.joined()
        let answer: String
        do {
            // Its thread is through with all that has come when it has stopped.
            defer { server.stop() }
            try server.start(address)
            answer = try send(Array(requests.utf8), to: path)
        }
        #expect(answer.hasPrefix("HTTP/1.1 404"))
        #expect(pages.asked == ["/0"])
    }

    /// Writes the bytes at once to a unix socket.
    /// - Returns: all that comes until the other end closes.
    private func send(_ bytes: [UInt8], to path: String) throws -> String {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let status = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        try #require(status == 0)
        let written = Glibc.write(descriptor, bytes, bytes.count)
        try #require(written == bytes.count)
        var answer: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 4096)
        while true {
            let count = Glibc.read(descriptor, &part, part.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return String(decoding: answer, as: UTF8.self) }
            answer += part[..<count]
        }
    }
}

import Buffers
import Testing

struct ServiceSandboxTests {
    private static let root = "30 1 8:1 / / ro shared:9 master:1 - ext4 /dev/sda1 rw\n"
    private static let inMemory = """
        31 30 0:40 / /tmp rw shared:10 - tmpfs tmpfs rw
        32 30 0:41 / /var/tmp rw shared:11 - tmpfs tmpfs rw
        """

    @Test func `a private tmp is an obstacle, but a folder bound into it is not`() {
        let mounts = """
            31 30 0:40 / /tmp rw master:2 - tmpfs tmpfs rw
            32 31 0:40 /systemd-private-1f-sluice.service-Ab/tmp /tmp rw master:2 - tmpfs tmpfs rw
            33 32 8:1 /srv/out /tmp/bound rw master:1 - ext4 /dev/sda1 rw
            34 30 0:24 /systemd/inaccessible/dir /home ro master:3 - tmpfs tmpfs rw
            """
        let sandbox = ServiceSandbox(mountInfo: Self.root + mounts, isService: true)
        for folder in ["/tmp", "/tmp/not/yet", "/usr/../tmp/"] {
            #expect(sandbox.obstacle(to: folder)?.contains("PrivateTmp") == true)
        }
        #expect(sandbox.obstacle(to: "/home/nobody/out")?.contains("ProtectHome") == true)
        for folder in ["/tmp/bound/a", "/tmpfiles", "/var/log/sluice", "/"] {
            #expect(sandbox.obstacle(to: folder) == nil)
        }
    }

    @Test func `a tmp in memory is private only if the service has mounted it`() {
        func isPrivate(_ mounts: String, isService: Bool) -> Bool {
            ServiceSandbox(mountInfo: mounts, isService: isService).obstacle(to: "/tmp/a") != nil
        }
        #expect(isPrivate(Self.root + Self.inMemory, isService: true))
        #expect(!isPrivate(Self.root + Self.inMemory, isService: false))
        #expect(!isPrivate("30 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n" + Self.inMemory, isService: true))
        #expect(!isPrivate("1 -\n- - - - - - -\n", isService: true))
    }
}

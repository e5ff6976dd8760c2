import NodeConfig
import Testing

@Suite struct ProcessLimitsTests {
    private func limits(_ files: [String: String]) -> ProcessLimits {
        ProcessLimits(onlineProcessors: 64) { files[$0] }
    }

    @Test func `Without limits all processors count, and defaults stay`() {
        let found = limits([
            "/proc/self/cgroup": "0::/\n", "/sys/fs/cgroup/cpu.max": "max 100000\n",
            "/sys/fs/cgroup/memory.max": "max\n",
        ])
        #expect(found == limits([:]))
        #expect(found.processors == 64)
        #expect(found.fit(1 << 30, oneIn: 4) == 1 << 30)
    }

    @Test func `The affinity limits the processors`() {
        #expect(limits(["/proc/self/status": "Name:\tsluice\nCpus_allowed_list:\t0-3,8\n"]).processors == 5)
    }

    @Test func `The lowest limit of a cgroup and its ancestors counts`() {
        let found = limits([
            "/proc/self/cgroup": "0::/system.slice/sluice.service\n",
            "/sys/fs/cgroup/system.slice/sluice.service/cpu.max": "150000 100000\n",
            "/sys/fs/cgroup/system.slice/sluice.service/memory.max": "\(1 << 30)\n",
            "/sys/fs/cgroup/system.slice/memory.max": "\(512 << 20)\n",
        ])
        #expect(found.processors == 2)
        #expect(found.fit(1 << 30, oneIn: 4) == 128 << 20)
        #expect(found.fit(1 << 20, oneIn: 4) == 1 << 20)
    }

    @Test func `Version 1 is read at the root of a container's mounts`() {
        var files = [
            "/proc/self/cgroup": "4:memory:/docker/1\n3:cpu,cpuacct:/docker/1\n",
            "/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us": "50000\n",
            "/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_period_us": "100000\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "\(256 << 20)\n",
        ]
        #expect(limits(files).processors == 1)
        #expect(limits(files).memory == 256 << 20)
        files["/sys/fs/cgroup/cpu,cpuacct/cpu.cfs_quota_us"] = "-1\n"
        files["/sys/fs/cgroup/memory/memory.limit_in_bytes"] = "9223372036854771712\n"
        #expect(limits(files) == limits([:]))
    }
}

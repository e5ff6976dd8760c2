/// The systemd units of a node and of nginx.
enum ServiceUnit {
    /// What `ProtectHome` and `PrivateTmp` hide from a node.
    static let hiddenFolders = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"]

    static func hides(_ path: String) -> Bool { hiddenFolders.contains { path.hasPrefix($0 + "/") } }

    /// `packaging/sluice.service` for any distribution, with a permanent user. A test compares their settings.
    static func node(_ plan: SetupPlan) -> String {
        let mounts = plan.ownDataDirectory.map { "\nRequiresMountsFor=\($0)" } ?? ""
        let writable = plan.ownDataDirectory.map { "\nReadWritePaths=\($0)" } ?? ""
        return """
            # Written by sluice init. Change it with: systemctl edit sluice
            [Unit]
            Description=Sluice MQTT broker and rule engine
            After=network-online.target time-sync.target
            Wants=network-online.target
            # An address may come late, so the start is repeated without a limit.
            StartLimitIntervalSec=0\(mounts)

            [Service]
            Type=exec
            ExecStart=\(plan.program.systemdWord) start --config /etc/sluice/sluice.yaml
            ExecReload=/bin/kill -HUP $MAINPID
            EnvironmentFile=-/etc/sluice/sluice.env
            # install.sh creates this user, who owns the keys and secrets in /etc/sluice.
            User=sluice
            StateDirectory=sluice
            StateDirectoryMode=0700
            ConfigurationDirectory=sluice
            LogsDirectory=sluice
            RuntimeDirectory=sluice
            # It can write only to /var/lib/sluice, /var/log/sluice, /run/sluice and the folders of ReadWritePaths.\(writable)
            # After SIGTERM, the node moves its clients and delivers its queued rows.
            TimeoutStopSec=60
            Restart=on-failure
            # A reload in the first moments of a start ends the process.
            RestartForceExitStatus=SIGHUP
            RestartSec=2
            # Each client takes one file.
            LimitNOFILE=1048576
            # A core dump would hold passwords and keys.
            LimitCORE=0
            UMask=0027

            # Its only privilege is to listen on ports below 1024.
            CapabilityBoundingSet=CAP_NET_BIND_SERVICE
            AmbientCapabilities=CAP_NET_BIND_SERVICE
            NoNewPrivileges=yes
            PrivateDevices=yes
            PrivateTmp=yes
            ProtectClock=yes
            ProtectControlGroups=yes
            ProtectHome=yes
            ProtectHostname=yes
            ProtectKernelLogs=yes
            ProtectKernelModules=yes
            ProtectKernelTunables=yes
            ProtectProc=invisible
            ProtectSystem=strict
            RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX
            RestrictNamespaces=yes
            RestrictRealtime=yes
            RestrictSUIDSGID=yes
            LockPersonality=yes
            SystemCallArchitectures=native
            SystemCallFilter=@system-service
            SystemCallFilter=~@privileged @resources
            # Threads that hash passwords lower their priority.
            SystemCallFilter=setpriority
            # An older systemd refuses the calls that it does not know. Only with this error does the C library use older ones.
            SystemCallErrorNumber=ENOSYS

            [Install]
            WantedBy=multi-user.target

            """
    }

    /// The unit's `EnvironmentFile`.
    static let environment = """
        # The environment of the service sluice, as lines of NAME=value. Configuration and rules read them as ${env:NAME}.
        # Each node needs its own copy, and a restart after a change. sluice ctl secrets set NAME reaches all nodes at once.

        """

    static let nginx = """
        # Written by sluice init. It runs beside the distribution's nginx.service, and does not need it.
        [Unit]
        Description=nginx in front of Sluice
        After=network-online.target nss-lookup.target
        Wants=network-online.target
        # nginx does not start while it cannot resolve a node's name.
        StartLimitIntervalSec=0

        [Service]
        ExecStart=/usr/sbin/nginx -p /run/sluice-nginx -c /etc/sluice-nginx/nginx.conf
        ExecReload=/bin/kill -HUP $MAINPID
        RuntimeDirectory=sluice-nginx
        Restart=on-failure
        RestartSec=2
        LimitNOFILE=65536
        NoNewPrivileges=yes
        PrivateTmp=yes
        ProtectHome=yes
        ProtectSystem=full

        [Install]
        WantedBy=multi-user.target

        """
}

/// The `install.sh` of a node's folder and of nginx's. Each installs its configuration once, so that later edits stay,
/// and its certificates every time. Neither replaces a configuration that it has not written.
enum InstallScript {
    private static let prelude = #"""
        set -eu
        cd "$(dirname "$0")"
        PATH=$PATH:/usr/sbin:/sbin
        fail() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }
        [ "$(id -u)" = 0 ] || fail "run it as root."
        command -v systemctl >/dev/null || fail "this machine has no systemd. Use sluice init --no-service."

        # put OWNER MODE FILE TARGET: a different file that is there stays as TARGET.~1~.
        put() { cmp -s "$3" "$4" || install --backup=numbered -o "$1" -g "$1" -m "$2" "$3" "$4"; }

        # check_firewall PORT...: a service starts behind closed ports too, so nothing else would tell.
        check_firewall() {
            if firewall-cmd --state >/dev/null 2>&1; then
                remedy="firewall-cmd --permanent$(printf ' --add-port=%s/tcp' "$@") && firewall-cmd --reload"
            elif LC_ALL=C ufw status 2>/dev/null | grep -qx 'Status: active'; then
                remedy="ufw allow $(echo "$*" | tr ' ' ,)/tcp"
            else
                return 0
            fi
            printf 'Warning: a firewall is active. Unless these ports are open, run as root:\n  %s\n' "$remedy" >&2
        }

        # start UNIT COMMAND...: starts the service, and waits until the command succeeds.
        start() {
            unit=$1
            shift
            systemctl daemon-reload
            systemctl enable --now "$unit"
            for _ in $(seq 60); do
                sleep 1
                if "$@" >/dev/null 2>&1; then echo "$unit is running. Its log output: journalctl -u $unit"; return; fi
            done
            journalctl -u "$unit" -n 20 --no-pager >&2
            fail "$unit did not start. Correct the cause in /etc/$unit; systemd keeps trying."
        }
        """#

    static func node(_ configuration: NodeConfigurationText) -> String {
        let (plan, node) = (configuration.plan, configuration.node)
        let addressCheck = #"""

            if command -v ip >/dev/null && ! ip route get \#(node.host) 2>/dev/null | grep -q '^local'; then
                fail "this folder is for the machine with the address \#(node.host), which this one does not have."
            fi
            """#
        // It takes over no folder that has the files of something else.
        let dataCheck = #"""

            case $(readlink -m $data)/ in
            \#(hiddenPatterns)) fail "the service cannot see $(readlink -m $data). Mount the data's disk at $data instead." ;;
            esac
            if [ -e $data ] && [ "$(stat -L -c %U $data)" != sluice ] && [ -n "$(ls -A -I lost+found $data)" ]; then
                [ -e $data/sluice.lock ] || fail "$data is not empty, and has no node's data. Run sluice init with an empty --data-dir."
                fail "$data has a node's data. If it is this node's, and has nothing else, run: chown -R sluice: $data/"
            fi
            """#
        let dataFolder = "\n(umask 022 && install -d -o sluice -g sluice -m 700 $data)"
        let importedFiles = #"""

                install -d -m 755 /etc/sluice/certs /etc/sluice/rules/schemas
                for file in certs/*; do [ ! -f "$file" ] || put sluice 600 "$file" "/etc/sluice/$file"; done
                for file in *.yaml rules/schemas/*; do
                    [ ! -f "$file" ] || [ "$file" = sluice.yaml ] || put root 644 "$file" "/etc/sluice/$file"
                done
            """#
        let hasOwnData = plan.ownDataDirectory != nil
        return #"""
            #!/bin/sh
            # Installs \#(node.name) in /etc/sluice, and starts it as the service "sluice".
            # Run again, it updates the certificates. With a path, it also restarts the service with that program.
            #   sh install.sh [PATH OF SLUICE]
            \#(prelude)
            \#(plan.isCluster && node.host.address != nil ? addressCheck : "")
            config=/etc/sluice/sluice.yaml
            data=\#(plan.dataDirectory(of: node))
            mark=\#(configuration.mark.shellWord)
            is_installed() { grep -qsxF "$mark" $config; }
            is_sample() { dpkg-query -W -f '${Conffiles}' sluice 2>/dev/null | grep -qF "$config $(md5sum <$config | cut -c -32)"; }
            if [ -e $config ] && ! is_installed && ! is_sample; then
                fail "$config is not from this folder. To replace it, move it away first."
            fi

            put_certificates() {
                for file in tls/*.key; do [ ! -f "$file" ] || put sluice 600 "$file" "/etc/sluice/$file"; done
                for file in tls/*.pem; do [ ! -f "$file" ] || put root 644 "$file" "/etc/sluice/$file"; done
            }
            # What an earlier run of Sluice has left, such as a trial of the package.
            report_leftovers() {
                if grep -qs '"administrator"' $data/accounts.json; then
                    echo "Warning: the administrators and API keys in $data remain, so this setup's password for admin may not apply."
                    echo "  Log in as before, or see: sluice ctl admins --help"
                fi
                [ ! -e $data/users.json ] || echo "Warning: the MQTT users in $data remain, and this setup adds none. See: sluice ctl users list"
                [ ! -e $data/acl.json ] || echo "Warning: the access rules in $data remain, and this setup adds none. See: sluice ctl acl list"
                [ ! -e $data/chains.json ] || echo "Warning: the dashboard's authenticators, authorizers and default permission in $data remain."
                [ ! -e $data/applied-rules ] || echo "Warning: the dashboard's rules in $data remain, and this setup adds none."
                for file in /etc/sluice/rules/*; do
                    [ ! -e "$file" ] || [ -e "rules/${file##*/}" ] ||
                        echo "Warning: $file remains, and its rules will run. If it is a demo rule, delete it."
                done
            }
            unit_file=/etc/systemd/system/sluice.service
            if is_installed && [ -e $unit_file ] && [ $# = 0 ]; then
                put_certificates
                echo "The certificates are up to date. $config is unchanged."
                # It may have been stopped for a backup or a restore.
                systemctl is-active --quiet sluice ||
                    fail "sluice is not running. See why: journalctl -u sluice. To start it: systemctl enable --now sluice"
                systemctl reload sluice
                exit
            fi

            program=\#(plan.program.shellWord)
            edits=
            if [ $# -gt 0 ]; then
                program=$1
                case $program in [!/]* | *[!A-Za-z0-9/._+-]*) fail "give an absolute path of letters, digits and /._+-" ;; esac
                edits="s|^ExecStart=.* start --config|ExecStart=$program start --config|;"
            fi
            advice="Install Sluice, for example in \#(SetupPlan.tarballFolder), and run: sh $0 \#(SetupPlan.tarballProgram)"
            [ -x "$program" ] || fail "$program does not exist. $advice"
            real=$(readlink -f "$program")
            for path in "$program" "$real"; do
                case $path in
                \#(hiddenPatterns)) fail "the service cannot see $path. $advice" ;;
                esac
            done
            # A tarball that was moved out of a home folder keeps its SELinux labels, with which systemd cannot run it.
            libraries=${real%/bin/sluice}/lib/sluice
            if [ -d "$libraries" ] && selinuxenabled 2>/dev/null; then restorecon -R "$real" "$libraries"; fi\#(hasOwnData ? dataCheck : "")

            # While the package's service runs, its temporary user has the same name.
            systemctl stop sluice 2>/dev/null || true
            getent passwd sluice >/dev/null || useradd --system --user-group --no-create-home --home-dir / --shell /bin/false sluice
            runuser -u sluice -- "$program" --version >/dev/null || fail "the user sluice cannot run $program. $advice"

            install -d -m 755 /etc/sluice /etc/sluice/tls /etc/sluice/secrets /etc/sluice/rules\#(hasOwnData ? dataFolder : "")
            # The package's file has only comments. One with variables is never replaced.
            variables=/etc/sluice/sluice.env
            has_variables() { grep -qs '^[^#]' "$1"; }
            if [ ! -e $variables ] || { has_variables sluice.env && ! has_variables $variables; }; then
                put root 600 sluice.env $variables
            elif has_variables sluice.env && ! cmp -s sluice.env $variables; then
                echo "Warning: $variables differs from this folder's sluice.env, and is unchanged." >&2
            fi
            put_certificates
            # As on CentOS 7 and Ubuntu 18.04. Without @system-service, the filter would refuse nearly every system call.
            if [ "$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')" -lt 239 ]; then
                edits="$edits /^SystemCall/d; s/^ProtectSystem=strict/ProtectSystem=full/"
                install -d -o sluice -g sluice -m 700 /var/lib/sluice /var/log/sluice
            fi
            edited=$(mktemp)
            trap 'rm "$edited"' EXIT
            sed "$edits" sluice.service >"$edited"
            put root 644 "$edited" $unit_file
            if is_installed; then
                echo "$config is unchanged."
            else
                report_leftovers >&2
                for file in secrets/*; do [ ! -f "$file" ] || put sluice 600 "$file" "/etc/sluice/$file"; done\#(plan.imported == nil ? "" : importedFiles)
                for file in rules/*; do [ ! -f "$file" ] || put root 644 "$file" "/etc/sluice/$file"; done
                put root 644 sluice.yaml $config
            fi
            start sluice "$program" status --config $config
            check_firewall \#(words(plan.nodePorts))

            """#
    }

    static func nginx(_ text: NginxText) -> String {
        let plan = text.plan
        let checks = plan.nodes.filter { !$0.host.isLoopback }.map { node in
            "check_source \(node.host) \(plan.proxies(of: node).map(\.description).joined(separator: " "))\n"
        }
        return #"""
            #!/bin/sh
            # Installs this folder in /etc/sluice-nginx, and starts it as the service "sluice-nginx".
            # Run again, it updates the certificates and the lists of nodes, and keeps the clients connected.
            \#(prelude)

            folder=/etc/sluice-nginx
            mark=\#(text.mark.shellWord)
            if [ -e $folder/nginx.conf ] && ! grep -qxF "$mark" $folder/nginx.conf; then
                fail "$folder/nginx.conf is not from this setup. To replace it, move it away first."
            fi
            advice="Run: apt install nginx libnginx-mod-stream, or dnf install nginx nginx-mod-stream"
            nginx=$(command -v nginx) || fail "nginx is not installed. $advice"

            # check_source NODE TRUSTED...: a node refuses nginx if it comes from another address.
            check_source() {
                node=$1
                shift
                address=$(getent ahosts "$node" | sed -n '1s/ .*//p')
                [ -n "$address" ] || fail "this machine cannot resolve $node."
                source=$(ip -o route get "$address" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
                case " $* " in *" $source "*) return ;; esac
                [ -z "$source" ] || echo "Warning: nginx reaches $node from $source. Unless that address is translated to one of" \
                    "$*, add it to the node's proxy_trusted_addresses." >&2
            }
            \#(checks.joined())
            # nginx checks the files in a temporary folder, so that a mistake never reaches the running service.
            stage=$(mktemp -d)
            trap 'rm -r "$stage"' EXIT
            [ ! -d $folder ] || cp -RL $folder/. "$stage"
            cp -R tls ./*-nodes.conf "$stage"
            if [ ! -e $folder/nginx.conf ]; then
                module=
                build=$("$nginx" -V 2>&1)
                case $build in *--with-stream=dynamic*)
                    module=$(echo "$build" | sed -n 's/.*--modules-path=\([^ ]*\).*/\1/p')/ngx_stream_module.so
                    [ -f "$module" ] || fail "nginx lacks its stream module. $advice"
                    ;;
                esac
                sed "s|^load_module .*|${module:+load_module $module;}|" nginx.conf >"$stage/nginx.conf"
                # A kernel without IPv6 refuses these addresses.
                [ -e /proc/net/if_inet6 ] || sed -i '/listen \[::\]/d' "$stage/nginx.conf"
            fi
            "$nginx" -t -q -p "$stage" -c nginx.conf || fail "nginx refuses the configuration. Nothing was installed."
            sed "s|^ExecStart=/usr/sbin/nginx|ExecStart=$nginx|" sluice-nginx.service >"$stage/unit"

            install -d -m 755 $folder $folder/tls
            put root 600 tls/server.key $folder/tls/server.key
            for file in tls/*.pem *-nodes.conf nginx.conf; do put root 644 "$stage/$file" "$folder/$file"; done
            if systemctl is-active --quiet sluice-nginx; then
                systemctl reload sluice-nginx
                echo "The certificates and the lists of nodes are up to date. $folder/nginx.conf is unchanged."
            else
                put root 644 "$stage/unit" /etc/systemd/system/sluice-nginx.service
                # These also apply to the distribution's nginx, so they are left to the operator.
                if selinuxenabled 2>/dev/null; then
                    cat >&2 <<'TEXT'
            Warning: SELinux keeps nginx from its ports and from the nodes, until you run as root:
              setsebool -P httpd_can_network_connect=1 httpd_setrlimit=1
              for p in \#(words(plan.publicPorts)); do semanage port -a -t http_port_t -p tcp $p || semanage port -m -t http_port_t -p tcp $p; done
            TEXT
                fi
                # nginx writes this file when it has its ports.
                start sluice-nginx test -s /run/sluice-nginx/nginx.pid
                check_firewall \#(words(plan.publicPorts))
            fi

            """#
    }

    /// For the shell's `case`.
    private static var hiddenPatterns: String { ServiceUnit.hiddenFolders.map { $0 + "/*" }.joined(separator: " | ") }

    private static func words(_ ports: [Int]) -> String { ports.map { "\($0)" }.joined(separator: " ") }
}

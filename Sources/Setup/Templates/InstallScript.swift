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
        return #"""
            #!/bin/sh
            # Installs \#(node.name) in /etc/sluice, and starts it as the service "sluice". Run again, it updates the certificates.
            #   sh install.sh [PATH OF SLUICE]
            \#(prelude)
            \#(plan.isCluster && node.host.address != nil ? addressCheck : "")
            config=/etc/sluice/sluice.yaml
            mark=\#(configuration.mark.shellWord)
            is_installed() { grep -qsxF "$mark" $config; }
            is_sample() { dpkg-query -W -f '${Conffiles}' sluice 2>/dev/null | grep -qF "$config $(md5sum <$config | cut -c -32)"; }
            if [ -e $config ] && ! is_installed && ! is_sample; then
                fail "$config is not from this folder. To replace it, move it away first."
            fi

            put_certificates() {
                for file in tls/*.key; do put sluice 600 "$file" "/etc/sluice/$file"; done
                for file in tls/*.pem; do put root 644 "$file" "/etc/sluice/$file"; done
            }
            if is_installed && systemctl is-active --quiet sluice; then
                put_certificates
                systemctl reload sluice
                echo "The certificates are up to date. $config is unchanged."
                exit
            fi

            program=\#(plan.program.shellWord)
            service=$(cat sluice.service)
            if [ $# -gt 0 ]; then
                program=$1
                case $program in [!/]* | *[!A-Za-z0-9/._+-]*) fail "give an absolute path of letters, digits and /._+-" ;; esac
                service=$(sed "s|^ExecStart=.* start --config|ExecStart=$program start --config|" sluice.service)
            fi
            advice="Install Sluice, for example in /opt/sluice, and run: sh $0 /opt/sluice/bin/sluice"
            [ -x "$program" ] || fail "$program does not exist. $advice"
            case $(readlink -f "$program") in
            \#(ServiceUnit.hiddenFolders.map { $0 + "/*" }.joined(separator: " | "))) fail "the service cannot see $program. $advice" ;;
            esac

            # While the package's service runs, its temporary user has the same name.
            systemctl stop sluice 2>/dev/null || true
            getent passwd sluice >/dev/null || useradd --system --user-group --no-create-home --home-dir / --shell /bin/false sluice
            runuser -u sluice -- "$program" --version >/dev/null || fail "the user sluice cannot run $program. $advice"

            install -d -m 755 /etc/sluice /etc/sluice/tls /etc/sluice/secrets /etc/sluice/rules
            put_certificates
            for file in secrets/*; do put sluice 600 "$file" "/etc/sluice/$file"; done
            printf '%s\n' "$service" >.unit
            put root 644 .unit /etc/systemd/system/sluice.service
            rm .unit
            if is_installed; then
                echo "$config is unchanged."
            else
                [ ! -e /var/lib/sluice/users.json ] || echo "/var/lib/sluice has MQTT users already, so this setup adds none."
                for file in rules/*; do [ ! -f "$file" ] || put root 644 "$file" "/etc/sluice/$file"; done
                put root 644 sluice.yaml $config
            fi
            start sluice "$program" status --config $config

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
                # nginx writes this file when it has its ports.
                start sluice-nginx test -s /run/sluice-nginx/nginx.pid
            fi

            """#
    }
}

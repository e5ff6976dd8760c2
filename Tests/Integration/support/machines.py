"""Bare servers on a network of their own, as namespaces. `systemctl`, `ssh` and `scp` are stand-ins. Needs root."""

import os
import subprocess
from pathlib import Path

import pytest

from .broker import binary, clean_environment

PROGRAM = "/srv/sluice/bin/sluice"

# It applies a unit's command, user, mask and folders, and none of its restrictions. /run/systemd-version makes it an
# old one, which creates no state folder.
SYSTEMCTL = r"""#!/bin/sh
set -eu
for unit; do :; done
setting() { sed -n "s/^$1=//p" "/etc/systemd/system/$unit.service"; }
case $1 in
--version) echo "systemd $(cat /run/systemd-version 2>/dev/null || echo 252)" ;;
daemon-reload) ;;
is-active) test -f "/run/$unit.main" ;;
stop)
    pid=$(cat "/run/$unit.main")
    kill "$pid"
    # Nothing reaps it.
    while grep -qs '^State:.[^Z]' /proc/$pid/task/*/status; do sleep 0.05; done
    rm "/run/$unit.main"
    ;;
reload) kill -HUP "$(cat "/run/$unit.main")" ;;
enable)
    user=$(setting User) mask=$(setting UMask)
    state=$(setting StateDirectory)
    [ -z "$state" ] || [ -e /run/systemd-version ] || install -d -o "$user" -m 700 "/var/lib/$state"
    install -d -o "${user:=root}" "/run/$(setting RuntimeDirectory)"
    umask "${mask:-022}"
    cd /
    setsid setpriv --reuid "$user" --regid "$user" --init-groups $(setting ExecStart) \
        </dev/null >"/run/$unit.log" 2>&1 &
    echo $! >"/run/$unit.main"
    ;;
*) exit 1 ;;
esac
"""
JOURNALCTL = '#!/bin/sh\ncat "/run/$2.log"\n'
SSH = """#!/bin/sh
set -eu
[ "$1" != -t ] || shift
at=/proc/$(cat "$(dirname "$0")/../$1.pid")/ns
shift
exec nsenter --mount=$at/mnt --net=$at/net --pid=$at/pid_for_children sh -c "cd /run/home && $*"
"""
SCP = """#!/bin/sh
set -eu
pid=$(cat "$(dirname "$0")/../${3%:*}.pid")
cp -Rp "$2" "/proc/$pid/root/run/home/${3##*:}"
"""

MACHINE = f"""
mount -t tmpfs -o mode=755 none /run
for top in etc var; do
    mkdir -p /run/$top/upper /run/$top/work
    mount -t overlay none -o lowerdir=/$top,upperdir=/run/$top/upper,workdir=/run/$top/work /$top
done
rm -rf /etc/sluice /etc/sluice-nginx /etc/hosts /etc/resolv.conf /var/lib/sluice
printf '%s\\n' "$HOSTS" >/etc/hosts
mount -t tmpfs -o mode=755 none /srv
mkdir -p /run/home {Path(PROGRAM).parent} && touch {PROGRAM} && mount --bind "$BINARY" {PROGRAM}
ip link set lo up
echo there
exec sleep 600
"""


class Machines:
    """`hosts` maps each machine's address to its names. The first is the operator's, and has the bridge."""

    def __init__(self, folder: Path, hosts: dict[str, str]):
        if os.geteuid() != 0:
            pytest.skip("only root can run a service as another user")
        self.folder, self.hosts, self.holders = folder, hosts, []
        self.operator = next(iter(hosts))
        (folder / "bin").mkdir()
        self.add_commands(systemctl=SYSTEMCTL, journalctl=JOURNALCTL, ssh=SSH, scp=SCP)
        self.add_commands(selinuxenabled="false", firewall_cmd="false", ufw="false")
        self.environment = clean_environment(
            PATH=f"{folder}/bin:{Path(PROGRAM).parent}:/usr/sbin:/usr/bin:/sbin:/bin",
            HOSTS="\n".join(f"{address} {names}" for address, names in hosts.items()),
            BINARY=binary(),
            SLUICE_NODE__SHARDS="1",
        )

    def start(self) -> "Machines":
        for number, address in enumerate(self.hosts):
            # A machine's processes end with its holder. The operator's machine runs no service, and enters the others.
            own_processes = ["--pid", "--kill-child", "--mount-proc"] if number else []
            command = ["unshare", "--mount", "--net", *own_processes, "sh", "-ec", MACHINE]
            holder = subprocess.Popen(command, env=self.environment, stdout=subprocess.PIPE)
            self.holders.append(holder)
            if not holder.stdout.readline():
                pytest.skip("namespaces with overlays are not permitted")
            (self.folder / f"{address}.pid").write_text(str(holder.pid))
            if number == 0:
                self.run("ip link add eth0 type bridge")
            else:
                self.run(f"ip link add to{number} type veth peer name eth0 netns /proc/{holder.pid}/ns/net")
                self.run(f"ip link set to{number} master eth0 up")
            self.run(f"ip address add {address}/24 dev eth0 && ip link set eth0 up", on=address)
        return self

    def run(self, command: str, on: str | None = None, code=0) -> str:
        done = subprocess.run(
            [self.folder / "bin/ssh", "-t", on or self.operator, command],
            env=self.environment,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=180,
        )
        assert code is None or done.returncode == code, f"{command}\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def add_commands(self, **scripts: str) -> None:
        """On all machines. An underscore in a name stands for a hyphen."""
        for name, script in scripts.items():
            path = self.folder / "bin" / name.replace("_", "-")
            path.write_text(script if script.startswith("#!") else f"#!/bin/sh\n{script}\n")
            path.chmod(0o755)

    def close(self) -> None:
        for holder in self.holders:
            holder.kill()
            holder.communicate()

#!/usr/bin/env bash
# Makes a Debian package of a built binary: scripts/package.sh .build/release/sluice .build
# What the binary needs of Swift goes along, so that the machine it runs on needs no toolchain. Prints the package's path.
set -euo pipefail
binary=$(realpath "$1")
folder=$(realpath "$2")
cd "$(dirname "$0")/.."

version=$("$binary" --version)
architecture=$(dpkg --print-architecture)
work=$(mktemp -d "$folder/package.XXXXXX")
trap 'rm -rf "$work"' EXIT
root=$work/root

mkdir -p "$root"/{DEBIAN,etc/sluice/rules,usr/lib/systemd/system,usr/share/doc/sluice}
chmod 755 "$root"

scripts/install.sh "$binary" "$root/usr"
scripts/install-help.sh "$binary" "$root/usr" vendor-completions

# Times of the folder's files, so that one commit gives one package.
sed 's|^  data_dir: data .*|  data_dir: /var/lib/sluice|' sluice.yaml >"$root/etc/sluice/sluice.yaml"
install -m 644 rules/*.yaml "$root/etc/sluice/rules/"
install -m 600 packaging/sluice.env "$root/etc/sluice/"
install -m 644 packaging/sluice.service "$root/usr/lib/systemd/system/"
install -m 644 packaging/prometheus/alerts.yml "$root/usr/share/doc/sluice/"
scripts/notices.sh "$binary" "$root/usr/share/doc/sluice"
(cd "$root" && find etc -type f -printf '/%p\n' | sort) >"$root/DEBIAN/conffiles"

# dpkg-shlibdeps finds out which packages hold the other libraries; it wants a source package's control file.
mkdir "$work/debian"
printf 'Source: sluice\n\nPackage: sluice\nArchitecture: any\n' >"$work/debian/control"
depends=$(cd "$work" && dpkg-shlibdeps -O -l"$root/usr/lib/sluice" --ignore-missing-info "$root/usr/lib/sluice/sluice" 2>"$work/log" |
    sed -n 's/^shlibs:Depends=//p') || { cat "$work/log" >&2; exit 1; }

cat >"$root/DEBIAN/control" <<TEXT
Package: sluice
Version: $version
Architecture: $architecture
Maintainer: The Sluice authors <sluice@localhost>
Section: net
Priority: optional
Depends: $depends, ca-certificates, procps, tzdata
Recommends: libjq1
Installed-Size: $(du -sk "$root" | cut -f 1)
Description: clustered MQTT broker with an SQL rule engine
 Rules in YAML files choose messages and hand them to webhooks, databases, files and other topics.
TEXT
# Started by who installs it, and once more after an update.
cat >"$root/DEBIAN/postinst" <<'TEXT'
#!/bin/sh
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
systemctl try-restart sluice.service
if [ -z "$2" ]; then echo "Start it with: systemctl enable --now sluice"; fi
TEXT
cat >"$root/DEBIAN/prerm" <<'TEXT'
#!/bin/sh
set -e
[ "$1" = remove ] && [ -d /run/systemd/system ] || exit 0
systemctl disable --now sluice.service
TEXT
chmod 755 "$root/DEBIAN/postinst" "$root/DEBIAN/prerm"

package=$folder/sluice_${version}_$architecture.deb
dpkg-deb --root-owner-group -Zxz -z1 --build "$root" "$package" >"$work/log" || { cat "$work/log" >&2; exit 1; }
echo "$package"

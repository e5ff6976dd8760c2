#!/usr/bin/env bash
# Assembles the container image's files in a new folder. packaging/image/Dockerfile and scripts/image.sh both use it, and
# add only the data directory, which has another owner. The libraries come from this Debian system.
#   scripts/image-root.sh .build/release/sluice FOLDER
set -euo pipefail
binary=$(realpath "$1")
root=$(realpath -m "$2")
cd "$(dirname "$0")/.."

fail() {
    echo "image: $*" >&2
    exit 1
}

umask 022
[[ ! -e $root ]] || fail "$root exists; name a new folder"
mkdir -p "$root"/{dev,proc,sys,etc/sluice/rules,etc/ssl/certs,usr/lib,usr/lib64,usr/share,var/lib/dpkg/status.d}
ln -s usr/lib "$root/lib"
ln -s usr/lib64 "$root/lib64"
scripts/install.sh "$binary" "$root/usr"

files=$(scripts/libraries.sh "$binary")
while read -r kind _ file; do
    case $kind in
    # The MySQL client looks for them in this folder beside a carried libmariadb.
    plugin) install -D -m 644 -t "$root${file%/libmariadb3/*}/mariadb-plugins" "$file" ;;
    gconv) install -D -m 644 -t "$root${file%/*}" "$file" packaging/gconv-modules ;;
    *) install -D -m 755 "$file" "$root$file" ;;
    esac
done <<<"$files"

# Not /etc/ssl/certs, which may hold private authorities of this machine.
awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
cp -R /usr/share/zoneinfo "$root/usr/share/"
rm -rf "$root"/usr/share/zoneinfo/{right,posix,localtime}

# Licenses, and the package records that vulnerability scanners read in images without dpkg.
owners=$(cut -d ' ' -f 2 <<<"$files" | sort -u)
for package in $owners ca-certificates tzdata; do
    name=${package%:*}
    dpkg-query --status "$package" >"$root/var/lib/dpkg/status.d/$name"
    install -D -m 644 "/usr/share/doc/$name/copyright" "$root/usr/share/doc/$name/copyright"
done
cp -R /usr/share/common-licenses "$root/usr/share/"
scripts/notices.sh "$binary" "$root/usr/share/doc/sluice"
install -m 644 /etc/os-release /etc/debian_version "$root/etc/"

install -m 644 packaging/image/sluice.yaml "$root/etc/sluice/"
echo 'sluice:x:10001:10001:Sluice:/var/lib/sluice:/nonexistent' >"$root/etc/passwd"
echo 'sluice:x:10001:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"

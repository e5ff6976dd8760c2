#!/usr/bin/env bash
# Assembles the tarball's top folder, which runs on any x86-64 Linux. [ADR-0057]
#   scripts/tarball-root.sh .build/release/sluice FOLDER
set -euo pipefail
binary=$(realpath "$1")
top=$(realpath -m "$2")
cd "$(dirname "$0")/.."
lib=$top/lib/sluice
notices=$top/share/doc/sluice

fail() {
    echo "tarball: $*" >&2
    exit 1
}

launcher() {  # PROGRAM DEPTH OUTPUT
    gcc -Os -Wall -Wextra -Werror -s -static -nostdlib -ffreestanding -fno-stack-protector -fno-pie -Wl,-z,noexecstack \
        -DPROGRAM="\"$1\"" -DDEPTH="$2" -o "$3" packaging/tarball/launcher.c
}

umask 022
[[ $(uname -m) == x86_64 ]] || fail "the tarball is for x86-64, and this machine is $(uname -m); use: make package"
[[ ! -e $top ]] || fail "$top exists; name a new folder"
scripts/install.sh "$binary" "$top"
scripts/install-help.sh "$binary" "$top"
scripts/notices.sh "$binary" "$notices"

rm "$top/bin/sluice"
launcher sluice 1 "$top/bin/sluice"
gcc -Os -Wall -Wextra -Werror -s -shared -fPIC -o "$lib/libsluice-name-services.so" packaging/tarball/name-services.c
patchelf --add-needed libsluice-name-services.so "$lib/sluice"
install -D -m 644 -t "$lib/gconv" packaging/gconv-modules
echo "# OpenSSL's settings for Sluice, instead of the host's. Without any, its defaults apply." >"$lib/openssl.cnf"

files=$(scripts/libraries.sh "$binary")
mapfile -t packages < <(cut -d ' ' -f 2 <<<"$files" | sort -u)
mkdir -p "$lib"/{loader,ossl-modules,mariadb-plugins} "$notices/debian"
declare -A sources
while read -r package name source; do
    sources[$package]=$source
    cp "/usr/share/doc/$name/copyright" "$notices/debian/$name.copyright"
done < <(dpkg-query --show --showformat '${binary:Package} ${Package} ${source:Package}=${source:Version}\n' "${packages[@]}")
cp -RL /usr/share/common-licenses "$notices/debian/"

cat >>"$notices/NOTICE" <<TEXT

This tarball carries those libraries, so their licences are in debian/PACKAGE.copyright instead, and the texts that these
refer to in debian/common-licenses/. Each library is a shared object that you can replace. They are the files of
Debian $(cat /etc/debian_version), with one change: in the loader, the first byte of the text "/etc/ld.so.preload" is zero, so that it
does not read that file. \`apt-get source SOURCE=VERSION\` and Debian's snapshot archive have their sources.

FILE PACKAGE SOURCE=VERSION
TEXT
while read -r kind package file; do
    case $kind in
    loader) name=loader/sluice ;;
    library) name=${file##*/} ;;
    provider) name=ossl-modules/${file##*/} ;;
    plugin) name=mariadb-plugins/${file##*/} ;;
    gconv) name=gconv/${file##*/} ;;
    esac
    cp --no-preserve=mode "$file" "$lib/$name"
    echo "lib/sluice/$name ${package%:*} ${sources[$package]}" >>"$notices/NOTICE"
done <<<"$files"

# The libraries that the host preloads are built for its own C library, and the loader has no option to skip them.
LC_ALL=C sed -i 's|/etc/ld\.so\.preload|\x00etc/ld.so.preload|g' "$lib/loader/sluice"
chmod 755 "$lib/loader/sluice"

# As in the checkout, so that `bin/sluice start` finds the sample configuration, and the manual the files that it links.
cp -R --parents --no-preserve=mode sluice.yaml rules/*.yaml CHANGELOG.md CONTRIBUTING.md LICENSE docs examples/*.py \
    examples/help-desk/*.{js,md,py,sh,txt,yaml} packaging/{compose/*,image/sluice.yaml,kubernetes,prometheus,sluice.service} "$top/"
chmod 755 "$top/examples/help-desk/run.sh"
cp --no-preserve=mode packaging/tarball/README*.md "$top/"

#!/usr/bin/env bash
# Builds a Debian package and a tar archive with the same contents into bin/package.
# VERSION overrides the version in internal/version, and GOARCH overrides the host architecture.
# --for-test builds only an uncompressed Debian package, into bin/test-package/VERSION.
set -euo pipefail
cd "$(dirname "$0")/.."

go=${GO:-go}
arch=${GOARCH:-$($go env GOARCH)}
out=$PWD/bin/package
compression=xz
if [ "${1:-}" = --for-test ]; then out=$PWD/bin/test-package/$VERSION compression=none; fi
files=$out/files
version=${VERSION:-$(sed -n 's/^const Number = "\(.*\)"$/\1/p' internal/version/version.go)}
version=${version#v}
rm -rf "$out"

echo "building parley for linux/$arch"
# Disable cgo so that the binary runs on any Linux distribution.
GOOS=linux GOARCH=$arch CGO_ENABLED=0 bash tools/build.sh -buildvcs=auto -ldflags "-s -w -X parley/app/cli.release=${VERSION:-}" -o "$files/usr/bin/parley" ./cmd/parley
GOARCH='' CGO_ENABLED=0 $go build -o "$out/man" ./cmd/internal/man # for the host's architecture

# Terraform searches this directory for providers by default. It selects a prerelease version only if
# a configuration pins it.
release=${version%%[-+]*}
provider=$files/usr/share/terraform/plugins/parley.internal/parley/parley/$release/linux_$arch
GOOS=linux GOARCH=$arch CGO_ENABLED=0 $go build -C terraform -ldflags "-s -w" -o "$provider/terraform-provider-parley_v$release" .

share=$files/usr/share
doc=$share/doc/parley
"$out/man" "$share"
gzip -9n "$share"/man/man1/*
install -D -m 0644 -t "$files/usr/lib/sysctl.d" deploy/sysctl/*
install -D -m 0644 -t "$files/usr/lib/systemd/system" deploy/systemd/*.service
install -D -m 0644 -t "$files/usr/lib/systemd/system/parley-.service.d" deploy/systemd/parley-.service.d/*
install -D -m 0644 -t "$files/etc/needrestart/conf.d" deploy/needrestart/*
GOARCH='' CGO_ENABLED=0 $go run ./cmd/internal/manual "$share"
sed -i "s/^version: .*/version: $version/; s/^appVersion: .*/appVersion: \"$version\"/; s/^image: parley:.*/image: parley:${version//+/_}/" \
  "$share"/parley/helm/parley/{Chart,values}.yaml
install -d "$files/etc/parley"

# Include the license texts of all linked modules, as their licenses require.
$go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/parley | sort -u |
  while read -r module release dir; do
    find "$dir" -maxdepth 1 -type f -iregex '.*/\(licen[cs]e\|copying\|notice\).*' | sort | while read -r file; do
      printf '\n==== %s %s: %s\n\n' "$module" "$release" "${file##*/}"
      cat "$file"
    done
  done | gzip -9n >"$doc/licenses.gz"
chmod -R u=rwX,go=rX "$files"

# The archive has one top-level directory, which mirrors the layout under /.
name=parley-$version-linux-$arch
if [ "$compression" != none ]; then
  tar -C "$out" --owner=0 --group=0 --numeric-owner --sort=name --transform "s,^files,$name," -czf "$out/$name.tar.gz" files
fi

# Convert 1.2.0-rc.1 to 1.2.0~rc.1, which Debian sorts before 1.2.0.
install -D -m 0755 -t "$files/DEBIAN" deploy/debian/{postinst,prerm,postrm}
install -m 0644 -t "$files/DEBIAN" deploy/debian/conffiles
sed -e "s/@VERSION@/$(sed 's/-/~/; s/-/./g' <<<"$version")/" -e "s/@ARCH@/$arch/" \
  -e "s/@SIZE@/$(du -sk --exclude=DEBIAN "$files" | cut -f1)/" deploy/debian/control >"$files/DEBIAN/control"
dpkg-deb --root-owner-group -Z"$compression" --build "$files" "$out" >/dev/null

rm -r "$files" "$out/man"
ls -sh "$out"

#!/usr/bin/env bash
# Installs kube-apiserver, kube-controller-manager, kubectl and helm from conda-forge for the
# Kubernetes tests, unless they are already installed, and prints their directory.
set -euo pipefail

kubernetes=1.34.3
helm=${PARLEY_HELM_VERSION:-4.2.0}
dir=${XDG_CACHE_HOME:-$HOME/.cache}/parley/kubernetes-$kubernetes-helm-$helm

mkdir -p "${dir%/*}"
exec 9>"$dir.lock"
flock -w 900 9 || { echo "timed out waiting for another installation to release $dir.lock" >&2; exit 1; }
if [[ ! -d $dir ]]; then
  client=$(command -v micromamba || command -v mamba || command -v conda) ||
    { echo "cannot download from conda-forge: install micromamba, mamba or conda, or copy the four programs into $dir" >&2; exit 1; }
  rm -rf "$dir.part"
  mkdir "$dir.part"
  "$client" create -y -q -p "$dir.part/prefix" --override-channels -c conda-forge --no-deps \
    "kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" "kubernetes-helm=$helm" >&2
  cp -l "$dir.part"/prefix/bin/{kube-apiserver,kube-controller-manager,kubectl,helm} "$dir.part"
  rm -rf "$dir.part/prefix"
  mv "$dir.part" "$dir" # renamed last, so that a partial download is never used
fi
echo "$dir"

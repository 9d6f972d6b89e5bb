#!/bin/sh
# Issues a certificate and deploys a process to Kubernetes. Secrets are created directly from files,
# so they never enter the Terraform state.
set -eu
umask 077
mkdir -p "$DIR" "$(dirname "$CA")"
k() { kubectl ${CONTEXT:+--context "$CONTEXT"} --namespace "$NAMESPACE" "$@"; }
# The lock keeps concurrent runs from each creating a CA. ISSUE is unquoted to split it into arguments.
# shellcheck disable=SC2086
flock "$CA.lock" "$PARLEY" pki issue --ca "$CA" $ISSUE --host "$HOST" --out "$DIR/certs"
set -- --from-file="$DIR/certs"
[ -z "$TOKEN" ] || set -- "$@" --from-file=operator-token="$TOKEN"
k create secret generic "$NAME-certs" "$@" --dry-run=client --output yaml | k apply -f -
printf '%s' "$MANIFESTS" | k apply -f -
k rollout status "statefulset/$NAME" --timeout 10m

# shellcheck shell=sh
# Functions for the group's scripts. Lists are space-separated names.
set -eu

k() { kubectl ${CONTEXT:+--context "$CONTEXT"} --namespace "$NAMESPACE" "$@"; }
die() { echo "error: $*" >&2; exit 1; }

# without LIST OTHER prints the names in LIST that are not in OTHER.
without() {
  for name in $1; do
    case " $2 " in *" $name "*) ;; *) printf '%s ' "$name" ;; esac
  done
}

# The record has two lists: "members" are those of the last completed membership change, and "created"
# also has those of an interrupted one.
recorded() { k get configmap "$RECORD" --ignore-not-found --output "jsonpath={$1}"; }
record() {
  k create configmap "$RECORD" --from-literal=members="$1" --from-literal=created="$2" --dry-run=client --output yaml | k apply -f -
}

require_record() {
  found=$(recorded .metadata.name)
  [ -n "$found" ] || die "kubectl context '${CONTEXT:-(current)}' has no ConfigMap $NAMESPACE/$RECORD, so it is not the cluster that this module deployed to." \
    "Select that cluster. If it no longer exists, remove the module with terraform state rm."
}

# delete_process NAME deletes a process's objects, but keeps its persistent volume.
delete_process() {
  k delete statefulset,service,configmap,networkpolicy,poddisruptionbudget --selector "parley/process=$1" --ignore-not-found --cascade=foreground --wait
  k delete secret "$1-certs" --ignore-not-found
}

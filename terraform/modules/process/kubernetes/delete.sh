#!/bin/sh
# Deletes a process's Kubernetes objects but keeps its persistent volume.
set -eu
k() { kubectl ${CONTEXT:+--context "$CONTEXT"} --namespace "$NAMESPACE" "$@"; }
k delete statefulset,service,configmap,networkpolicy --selector "parley/process=$NAME" --ignore-not-found --wait
k delete secret "$NAME-certs" --ignore-not-found

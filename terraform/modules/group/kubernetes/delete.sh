#!/bin/sh
# Deletes the group's Kubernetes objects, but keeps its persistent volumes.
. "$(dirname "$0")/lib.sh"

require_record
created=$(recorded .data.created)
for process in $created $RECORD; do
  delete_process "$process"
done
k delete configmap "$RECORD"

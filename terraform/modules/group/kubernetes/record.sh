#!/bin/sh
# Creates the group's record, with the members that an earlier version of the modules deployed.
. "$(dirname "$0")/lib.sh"

found=
processes=$(k get statefulset --selector "parley/group=$GROUP" --output 'jsonpath={.items[*].metadata.name}')
for process in $processes; do
  if [ "$ROLE" = control ]; then # a namespace can hold several control planes, so look at the node's peers
    config=$(k get configmap "$process" --output 'jsonpath={.data.control\.yaml}')
    for member in $MEMBERS; do
      case $config in *"\"id\": \"$member\""*) found="$found $process" && break ;; esac
    done
  else
    found="$found $process"
  fi
done
record "$found" "$found"

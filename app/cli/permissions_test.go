package cli_test

import "testing"

func TestPermissionsSet_RejectsInvalidFlagsBeforeConnecting(t *testing.T) {
	for flags, message := range map[string]string{
		"":                    "name a permission",
		"--invite creator":    "one of members, admins",
		"--manage-groups=":    "one of members, admins",
		"--edit-window 15":    "must be unlimited, or a duration",
		"--edit-window 500ms": "whole seconds",
		"--edit-window=-1s":   "whole seconds",
	} {
		step{"permissions set --workspace acme " + flags, 2, `^$`, message}.run(t)
	}
}

package cli

import "github.com/spf13/cobra"

func inviteCommands() []*cobra.Command { return nil }

package cli

import "github.com/spf13/cobra"

func regionEtcd() *cobra.Command { return group("etcd", "Manage the members of a region's etcd cluster") }

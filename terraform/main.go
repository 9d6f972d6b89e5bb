// Command terraform-provider-parley is the Terraform provider for Parley regions, cells and
// workspaces.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"

	"parley/terraform/provider"
)

func main() {
	debug := flag.Bool("debug", false, "run in debug mode and wait for Terraform to attach through TF_REATTACH_PROVIDERS")
	flag.Parse()
	if err := providerserver.Serve(context.Background(), provider.New, providerserver.ServeOpts{Address: provider.Source, Debug: *debug}); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

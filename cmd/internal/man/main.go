// Command man writes parley's man pages and shell completions into a directory laid out like
// /usr/share. It is a separate program to keep the Markdown-to-man converter out of parley.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"parley/app/cli"
	bench "parley/bench/command"
	chaos "parley/chaos/command"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: man DIR")
		os.Exit(2)
	}
	benchmarks := bench.Command()
	benchmarks.AddCommand(chaos.Replay())
	if err := write(cli.Commands(benchmarks, chaos.Chaos(), chaos.Check()), os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func write(root *cobra.Command, share string) error {
	root.DisableAutoGenTag = true // keep the output reproducible
	var errs []error
	in := func(dir string) string {
		dir = filepath.Join(share, dir)
		errs = append(errs, os.MkdirAll(dir, 0o755)) //nolint:gosec // every user reads /usr/share
		return dir
	}
	pages := in("man/man1")
	bash := filepath.Join(in("bash-completion/completions"), "parley")
	zsh := filepath.Join(in("zsh/vendor-completions"), "_parley")
	fish := filepath.Join(in("fish/vendor_completions.d"), "parley.fish")
	return errors.Join(append(errs,
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Parley", Manual: "Parley"}, pages),
		root.GenBashCompletionFileV2(bash, true),
		root.GenZshCompletionFile(zsh),
		root.GenFishCompletionFile(fish, true),
	)...)
}

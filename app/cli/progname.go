package cli

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// setProgramName has a command tree name itself as it was called, such as bin/parley: what help, hints
// and errors tell people to type then works where they are.
func setProgramName(root *cobra.Command, name string) {
	if name == "" { // who starts a program may give it none
		name = root.Name()
	}
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: name}
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.Long, cmd.Example = withProgramName(cmd, cmd.Long), withProgramName(cmd, cmd.Example)
		cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = withProgramName(cmd, f.Usage) })
		help(cmd, args)
	})
}

// programName is how the program was called.
func programName(cmd *cobra.Command) string { return cmd.Root().CommandPath() }

// withProgramName puts the name by which the program was called before the commands in a text.
// Control nodes name commands, too, and can't know it.
func withProgramName(cmd *cobra.Command, text string) string {
	root := cmd.Root()
	if programName(cmd) == root.Name() || !strings.Contains(text, root.Name()+" ") {
		return text
	}
	var names []string
	for _, c := range root.Commands() {
		names = append(names, regexp.QuoteMeta(c.Name()))
	}
	command := regexp.MustCompile(`(^|[\s` + "`" + `(])` + root.Name() + ` (` + strings.Join(names, "|") + `)\b`)
	return command.ReplaceAllString(text, "${1}"+strings.ReplaceAll(programName(cmd), "$", "$$")+" ${2}")
}

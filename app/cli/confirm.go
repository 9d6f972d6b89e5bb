package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// confirmation is how somebody says that a thing may be lost for good.
type confirmation struct{ yes bool }

func addConfirmFlag(cmd *cobra.Command) *confirmation {
	c := &confirmation{}
	cmd.Flags().BoolVar(&c.yes, "yes", false, "do it without asking")
	return c
}

// checkInteractive refuses at once where nobody can be asked.
func (c *confirmation) checkInteractive(cmd *cobra.Command) error {
	if c.yes || isTerminal(cmd.InOrStdin()) {
		return nil
	}
	return usage("--yes: is needed where nobody can be asked; --dry-run says what would be deleted")
}

// confirm asks for the name of what is to be deleted, unless --yes was given.
func (c *confirmation) confirm(cmd *cobra.Command, name string) error {
	if c.yes {
		return nil
	}
	return promptForName(cmd.InOrStdin(), cmd.ErrOrStderr(), name)
}

func promptForName(in io.Reader, out io.Writer, name string) error {
	fmt.Fprintf(out, "This can't be undone. Type %s to delete it: ", name)
	line, err := bufio.NewReader(in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if strings.TrimSpace(line) != name {
		return usage("that is not %s: nothing was deleted", name)
	}
	return nil
}

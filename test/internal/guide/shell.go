package guide

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
)

// commandTimeout allows for a build, a drill or the start of the engines on a busy machine.
const commandTimeout = 10 * time.Minute

// Shell is a reader's terminal. Each command runs in a new bash, which first repeats the earlier export
// and cd commands.
type Shell struct {
	// Dir is the initial working directory.
	Dir string
	// Machine is where Try and Run run commands; nil is the host.
	Machine *testcluster.Machine

	t            *testing.T
	env          []string
	history      string
	replacements []string
}

// NewShell returns a shell in an empty directory. Its PATH starts with the programs under test; see clustertest.Binary.
func NewShell(t *testing.T, programs ...string) *Shell {
	t.Helper()
	bin := t.TempDir()
	for _, name := range programs {
		testutil.Must(t, os.Symlink(clustertest.Binary(t, name), filepath.Join(bin, name)))
	}
	return &Shell{Dir: t.TempDir(), t: t, env: []string{"PATH=" + bin + ":" + os.Getenv("PATH")}}
}

// With returns a copy of the shell that also replaces text in commands and files. It takes pairs of old and new
// text, which have precedence over earlier pairs. Use it for addresses, ports, directories and printed tokens.
func (s *Shell) With(pairs ...string) *Shell {
	c := *s
	c.replacements = slices.Concat(pairs, s.replacements)
	return &c
}

func (s *Shell) replace(text string) string {
	return strings.NewReplacer(s.replacements...).Replace(text)
}

// Save writes a file. A relative name is in Dir.
func (s *Shell) Save(name, content string) {
	s.t.Helper()
	if name = s.replace(name); !filepath.IsAbs(name) {
		name = filepath.Join(s.Dir, name)
	}
	testutil.Must(s.t, os.MkdirAll(filepath.Dir(name), 0o700))
	testutil.Must(s.t, os.WriteFile(name, []byte(s.replace(content)+"\n"), 0o600))
}

func (s *Shell) bash() testcluster.CLI {
	return testcluster.CLI{Binary: "bash", Flags: []string{"-e", "-c"}, Dir: s.Dir, Env: s.env, Timeout: commandTimeout, Machine: s.Machine}
}

// Try runs one command that may exit with any code.
func (s *Shell) Try(command string) testcluster.Result {
	s.t.Helper()
	command = s.replace(command)
	// A cleanup can run commands too.
	r, err := s.bash().Run(context.WithoutCancel(s.t.Context()), s.history+command)
	if s.t.Logf("$ %s\n%.4000s", command, r.Output()); r.Code < 0 {
		s.t.Fatal(err)
	}
	if strings.HasPrefix(command, "export ") || strings.HasPrefix(command, "cd ") {
		s.history += command + "\n"
	}
	return r
}

// Run runs the commands of a block, which must succeed and together print each of the texts. It returns their standard output.
func (s *Shell) Run(block string, texts ...string) string {
	s.t.Helper()
	var stdout, output strings.Builder
	for _, command := range Commands(block) {
		r := s.Try(command)
		if r.Code != 0 {
			s.t.Fatalf("%s: exit code %d", command, r.Code)
		}
		stdout.WriteString(r.Stdout)
		output.WriteString(r.Output())
	}
	for _, text := range texts {
		if !strings.Contains(output.String(), text) {
			s.t.Fatalf("the output lacks %q:\n%s", text, block)
		}
	}
	return stdout.String()
}

// Repeat runs each command of a block until it succeeds, for a step that must wait for an earlier one.
func (s *Shell) Repeat(block string) {
	s.t.Helper()
	for _, command := range Commands(block) {
		testutil.Eventually(s.t, command+" succeeds", func() bool { return s.Try(command).Code == 0 })
	}
}

// Terminal is a command that keeps running.
type Terminal struct {
	*clustertest.Process
	t     *testing.T
	input io.Writer
}

// Start runs the commands of a block, and leaves the last one running until the test ends.
func (s *Shell) Start(block string) *Terminal {
	s.t.Helper()
	commands := Commands(block)
	for _, command := range commands[:len(commands)-1] {
		s.Run(command)
	}
	stdin, input, err := os.Pipe()
	testutil.Must(s.t, err)
	s.t.Cleanup(func() { _, _ = stdin.Close(), input.Close() }) // the process has ended
	cmd := s.bash().Command(s.t.Context(), s.history+"exec "+s.replace(commands[len(commands)-1]))
	cmd.Stdin = stdin
	return &Terminal{Process: clustertest.Start(s.t, cmd), t: s.t, input: input}
}

// Type sends a line to the command's standard input.
func (p *Terminal) Type(line string) {
	p.t.Helper()
	_, err := io.WriteString(p.input, line+"\n")
	testutil.Must(p.t, err)
}

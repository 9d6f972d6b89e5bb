package cli

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"strings"
	"time"
	"unicode"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"parley/app/devcluster"
	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
)

// Names of environment variables.
const (
	envDev     = "PARLEY_DEV"
	envControl = "PARLEY_CONTROL"
	envToken   = "PARLEY_TOKEN" //nolint:gosec // the variable's name, not its value
	envCA      = "PARLEY_CA"
	envEdge    = "PARLEY_EDGE"
)

const defaultDevFile = devcluster.InfoFileNormal

func addSessionFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	f.String("dev-file", "", "take addresses and tokens from this dev.json ($"+envDev+"; default "+defaultDevFile+" if it is there)")
	f.StringSlice("control", nil, "control-plane URLs, comma-separated ($"+envControl+")")
	f.String("token", "", "operator token, or @FILE, or - for standard input ($"+envToken+")")
	f.String("ca", "", "file of the authority to trust for https, with edges beside the system's ($"+envCA+"; default: the system's)")
	f.StringSlice("edge", nil, "edge URLs, nearest first ($"+envEdge+")")
	f.StringP("output", "o", "table", "table or json")
}

// session is what a command's flags, environment and dev.json say.
type session struct {
	info    devcluster.Info
	token   string
	tls     *tls.Config // towards control nodes
	edgeTLS *tls.Config // edges may show a certificate that every browser trusts
	purpose string      // the command, as the audit log is to have it
}

// devFile is the dev.json that a command goes by, "" if there is none.
func devFile(cmd *cobra.Command) string {
	if file := setting(cmd, "dev-file", envDev); file != "" {
		return file
	}
	if _, err := os.Stat(defaultDevFile); err != nil {
		return ""
	}
	return defaultDevFile
}

// loadSession reads flag over environment over dev.json.
func loadSession(cmd *cobra.Command) (*session, error) {
	s := &session{purpose: auditPurpose(cmd)}
	if _, err := asJSON(cmd); err != nil { // before anything is changed
		return nil, err
	}
	if file := devFile(cmd); file != "" {
		var err error
		if s.info, err = devcluster.LoadInfo(file); err != nil {
			return nil, err
		}
	}
	if urls := setting(cmd, "control", envControl); urls != "" {
		s.info.Control, s.info.PlainHTTP = strings.Split(urls, ","), false
	}
	if urls := setting(cmd, "edge", envEdge); urls != "" {
		s.info.Edges = nil
		for u := range strings.SplitSeq(urls, ",") {
			s.info.Edges = append(s.info.Edges, devcluster.EdgeInfo{URL: u})
		}
	}
	var err error
	if s.token, err = readSecret(cmd, "token", setting(cmd, "token", envToken)); err != nil {
		return nil, err
	}
	if s.token == "" {
		s.token = s.info.OperatorToken
	}
	ca := setting(cmd, "ca", envCA)
	if ca == "" {
		ca = s.info.CA
	}
	if ca != "" {
		pem, err := os.ReadFile(ca)
		if err != nil {
			return nil, usage("--ca: %v", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, usage("--ca: %s holds no certificate", ca)
		}
		s.tls = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
		all, err := x509.SystemCertPool()
		if err != nil { // the system has none
			all = x509.NewCertPool()
		}
		all.AppendCertsFromPEM(pem)
		s.edgeTLS = &tls.Config{RootCAs: all, MinVersion: tls.VersionTLS12}
	}
	return s, nil
}

// maxPurposeLen is what the control plane takes of it.
const maxPurposeLen = 300

// auditPurpose is a command without its flags, where secrets are, by the program's own name: the
// audit log is read elsewhere.
func auditPurpose(cmd *cobra.Command) string {
	words := []rune(strings.Join(append([]string{cmd.Root().Name() + strings.TrimPrefix(cmd.CommandPath(), programName(cmd))}, cmd.Flags().Args()...), " "))
	for i, r := range words {
		if unicode.IsControl(r) {
			words[i] = ' '
		}
	}
	return string(words[:min(len(words), maxPurposeLen)])
}

// maxSecretSize bounds a secret that is read from somewhere.
const maxSecretSize = 64 << 10

// readSecret is a secret as it was given, or where "-" or "@FILE" says that it is: whoever lists the
// machine's processes sees their arguments.
func readSecret(cmd *cobra.Command, flag, value string) (string, error) {
	var b []byte
	var err error
	file, named := strings.CutPrefix(value, "@")
	switch {
	case value == "-":
		b, err = io.ReadAll(io.LimitReader(cmd.InOrStdin(), maxSecretSize))
	case named:
		b, err = os.ReadFile(file)
	default:
		return value, nil
	}
	if err != nil {
		return "", usage("--%s: %v", flag, err)
	}
	if b = bytes.TrimSpace(b); len(b) == 0 {
		return "", usage("--%s: there is none in %s", flag, value)
	}
	return string(b), cmd.Flags().Set(flag, string(b)) // standard input can be read once
}

// EdgesOf is the edges that a command's flags, environment and dev.json name, and
// how to trust them.
func EdgesOf(cmd *cobra.Command) (urls []string, trust *tls.Config, err error) {
	s, err := loadSession(cmd)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range s.info.Edges {
		urls = append(urls, e.URL)
	}
	if len(urls) == 0 {
		return nil, nil, usage("no edge is known: give --edge, or --dev-file")
	}
	return urls, s.edgeTLS, nil
}

func setting(cmd *cobra.Command, flag, env string) string {
	f := cmd.Flags().Lookup(flag)
	switch list, ok := f.Value.(pflag.SliceValue); {
	case f.Changed && ok:
		return strings.Join(list.GetSlice(), ",")
	case f.Changed:
		return f.Value.String()
	default:
		return os.Getenv(env)
	}
}

// control is a client of the control plane that asks one node after the other.
//
//nolint:ireturn // what connect generates is an interface
func (s *session) control() (controlv1connect.ControlServiceClient, error) {
	if len(s.info.Control) == 0 {
		return nil, usage("--control: no control plane is known; start `parley dev`, or give its URLs")
	}
	c, err := operator.New(operator.Config{URLs: s.info.Control, Token: s.token, TLS: s.tls})
	if p, ok := errors.AsType[*problem.Error](err); ok {
		return nil, usage("--%s: %s", p.Field, p.Msg)
	}
	return c, err
}

// edgeClients is a client of the edges, the given region's first, as somebody.
func (s *session) edgeClients(token, region string) ([]*client.Client, error) {
	var first, rest []*client.Client
	for _, e := range s.info.Edges {
		c, err := client.New(client.Config{URL: e.URL, Token: token, TLS: s.edgeTLS})
		if err != nil {
			return nil, err
		}
		if string(e.Region) == region {
			first = append(first, c)
		} else {
			rest = append(rest, c)
		}
	}
	if region != "" && len(first) == 0 {
		return nil, usage("--region: no edge of region %q is known", region)
	}
	if all := append(first, rest...); len(all) > 0 {
		return all, nil
	}
	return nil, usage("--edge: no edge is known; start `parley dev`, or give an edge's URL")
}

// adminTTL is how long a tool works: the longest import there is.
const adminTTL = 12 * time.Hour

// adminClient is a client that acts as a tool of a workspace's admins.
func (s *session) adminClient(ctx context.Context, workspace string) (*client.Client, *controlv1.Workspace, error) {
	control, err := s.control()
	if err != nil {
		return nil, nil, err
	}
	found, err := control.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: workspace}))
	if err != nil {
		return nil, nil, err
	}
	token, err := s.issueServiceToken(ctx, control, workspace, adminTTL)
	if err != nil {
		return nil, nil, err
	}
	edges, err := s.edgeClients(token, "")
	if err != nil {
		return nil, nil, err
	}
	return edges[0], found.Msg.GetWorkspace(), nil
}

// issueServiceToken makes a token for a tool of a workspace's admins.
func (s *session) issueServiceToken(ctx context.Context, c controlv1connect.ControlServiceClient, workspace string, ttl time.Duration) (string, error) {
	return issueToken(ctx, c, &controlv1.IssueTokenRequest{Workspace: workspace, Role: "admin", TtlSeconds: int64(ttl.Seconds()), Purpose: s.purpose})
}

func issueToken(ctx context.Context, c controlv1connect.ControlServiceClient, q *controlv1.IssueTokenRequest) (string, error) {
	res, err := c.IssueToken(ctx, connect.NewRequest(q))
	if err != nil {
		return "", err
	}
	return res.Msg.GetToken(), nil
}

// formatError is an error as people read it.
func formatError(err error) string {
	if call, ok := errors.AsType[*connect.Error](err); ok {
		if operator.Silent(err) {
			return "no control-plane node answers: " + call.Message()
		}
		if id := operator.RequestOf(err); id != "" {
			return call.Message() + "\nrequest " + id
		}
		return call.Message()
	}
	if p, ok := err.(*problem.Error); ok { //nolint:errorlint // what it wraps is for the log
		return p.Msg
	}
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		var lines []string
		for _, e := range several.Unwrap() {
			lines = append(lines, formatError(e))
		}
		return strings.Join(lines, "\n")
	}
	if p, ok := errors.AsType[*problem.Error](err); ok && err.Error() == p.Error() {
		return p.Msg
	}
	return err.Error()
}

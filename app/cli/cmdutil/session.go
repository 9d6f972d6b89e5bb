package cmdutil

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sys/unix"

	"parley/app/devcluster"
	"parley/app/serve"
	"parley/client"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/textfile"
)

// Names of environment variables.
const (
	EnvData    = "PARLEY_DATA"
	EnvDev     = "PARLEY_DEV"
	EnvControl = "PARLEY_CONTROL"
	EnvToken   = "PARLEY_TOKEN" //nolint:gosec // the variable's name, not its value
	EnvCA      = "PARLEY_CA"
	envEdge    = "PARLEY_EDGE"
)

const defaultDevFile = devcluster.InfoFileNormal

// AddSessionFlags adds the global flags that select a cluster and the output format.
func AddSessionFlags(root *cobra.Command) {
	f := root.PersistentFlags()
	f.String("data", "", "data directory of a local parley serve or parley dev, to read addresses and tokens from ($"+EnvData+"; default "+serve.PackagedData+" if it is readable, or else the only one in the working directory)")
	f.String("dev-file", "", "dev.json file to read addresses and tokens from ($"+EnvDev+"; default "+defaultDevFile+" if it exists)")
	f.StringSlice("control", nil, "comma-separated control plane URLs ($"+EnvControl+")")
	f.String("token", "", "operator token, @FILE to read it from a file, or - for standard input ($"+EnvToken+")")
	f.String("ca", "", "CA certificate file for HTTPS; edge connections also trust the system roots ($"+EnvCA+"; default: system roots)")
	f.StringSlice("edge", nil, "edge URLs, nearest first ($"+envEdge+")")
	f.Bool(plainHTTPFlag, false, "allow an http URL of another machine, which sends tokens and passwords unencrypted ($"+envPlainHTTP+")")
	f.StringP("output", "o", "table", "output format: table or json")
}

// Session holds the connection settings from flags, environment variables and dev.json.
type Session struct {
	Info    devcluster.Info
	Token   string
	TLS     *tls.Config // for control nodes
	EdgeTLS *tls.Config // for edges, which may use a publicly trusted certificate
	Purpose string      // command line to record in the audit log
}

// InfoFile returns the path of the file with the cluster's addresses and operator token, or "" if
// there is none.
func InfoFile(cmd *cobra.Command) (string, error) {
	file := Setting(cmd, "dev-file", EnvDev)
	if dir := Setting(cmd, "data", EnvData); dir != "" && (file == "" || cmd.Flags().Changed("data")) {
		return infoFileIn(dir)
	}
	if file != "" {
		return file, nil
	}
	if _, err := os.Stat(defaultDevFile); err == nil {
		return defaultDevFile, nil
	}
	if Setting(cmd, "control", EnvControl)+Setting(cmd, "edge", envEdge) != "" {
		return "", nil // a local installation's token must not be sent to another cluster
	}
	if packaged := filepath.Join(serve.PackagedData, serve.OperatorFile); unix.Access(packaged, unix.R_OK) == nil {
		return packaged, nil
	}
	return onlyInstallationHere(), nil
}

// onlyInstallationHere returns the operator file in a subdirectory of the working directory, if this user
// owns exactly one.
func onlyInstallationHere() string {
	files, _ := filepath.Glob(filepath.Join("*", serve.OperatorFile)) // the pattern is valid
	files = slices.DeleteFunc(files, func(file string) bool {
		var stat unix.Stat_t
		return unix.Stat(file, &stat) != nil || int(stat.Uid) != os.Geteuid()
	})
	if len(files) != 1 {
		return ""
	}
	return files[0]
}

// infoFileIn returns the file that `parley serve` or `parley dev` has written to its data directory.
func infoFileIn(dir string) (string, error) {
	for _, name := range []string{serve.OperatorFile, devcluster.InfoFile} {
		switch file := filepath.Join(dir, name); unix.Access(file, unix.R_OK) {
		case nil:
			return file, nil
		case unix.EACCES:
			return "", problem.New(problem.Denied, "--data: permission denied to read %s; run the command as root or as the user that runs Parley", file)
		}
	}
	if err := serve.CheckHasControl(dir); err != nil {
		return "", err
	}
	return "", Usagef("--data: %s is not the data directory of `parley serve` or `parley dev`", dir)
}

// LoadSession resolves the connection settings. Flags override the environment, which overrides
// dev.json.
func LoadSession(cmd *cobra.Command) (*Session, error) {
	s := &Session{Purpose: auditPurpose(cmd)}
	if _, err := AsJSON(cmd); err != nil { // validate --output before making changes
		return nil, err
	}
	file, err := InfoFile(cmd)
	if err != nil {
		return nil, err
	}
	if file != "" {
		if s.Info, err = devcluster.LoadInfo(file); err != nil {
			return nil, err
		}
	}
	if urls := Setting(cmd, "control", EnvControl); urls != "" {
		s.Info.Control, s.Info.PlainHTTP = strings.Split(urls, ","), false
	}
	if urls := Setting(cmd, "edge", envEdge); urls != "" {
		s.Info.Edges = nil
		for u := range strings.SplitSeq(urls, ",") {
			if err := CheckEncrypted(cmd, u); err != nil {
				return nil, err
			}
			s.Info.Edges = append(s.Info.Edges, devcluster.EdgeInfo{URL: u})
		}
	}
	if s.Token, err = ReadSecret(cmd, "token", Setting(cmd, "token", EnvToken)); err != nil {
		return nil, err
	}
	s.Token = cmp.Or(s.Token, s.Info.OperatorToken)
	ca := cmp.Or(Setting(cmd, "ca", EnvCA), s.Info.CA)
	if ca != "" {
		pem, err := textfile.ReadCredential(ca)
		if err != nil {
			return nil, Usagef("--ca: %v", err)
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(pem) {
			return nil, Usagef("--ca: no PEM certificate found in %s", ca)
		}
		s.TLS = &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}
		all, err := x509.SystemCertPool()
		if err != nil { // no system roots available
			all = x509.NewCertPool()
		}
		all.AppendCertsFromPEM(pem)
		s.EdgeTLS = &tls.Config{RootCAs: all, MinVersion: tls.VersionTLS12}
	}
	return s, nil
}

// maxPurposeLen is the longest token purpose that the control plane accepts.
const maxPurposeLen = 300

// auditPurpose formats the command line for the audit log. It omits flags, which may contain secrets, and arguments that
// may name a person, because an erasure cannot change that log. It uses the canonical program name, because the log is
// read on other machines.
func auditPurpose(cmd *cobra.Command) string {
	line := []string{cmd.Root().Name() + strings.TrimPrefix(cmd.CommandPath(), ProgramName(cmd))}
	placeholders := strings.Fields(cmd.Use)[1:]
	for i, arg := range cmd.Flags().Args()[:min(cmd.Flags().NArg(), len(placeholders))] {
		if name := strings.Trim(placeholders[i], "[].…"); !slices.Contains([]string{"WORKSPACE", "CHANNEL", "SOURCE", "BOT", "APP", "ROLE", "PERIOD"}, name) {
			arg = name
		}
		line = append(line, arg)
	}
	words := []rune(strings.Join(line, " "))
	for i, r := range words {
		if unicode.IsControl(r) {
			words[i] = ' '
		}
	}
	return string(words[:min(len(words), maxPurposeLen)])
}

// MaxSecretSize limits a secret read from standard input.
const MaxSecretSize = 64 << 10

// ReadSecret resolves a secret flag value: "-" reads standard input, "@FILE" reads a file, and any
// other value is returned as is. The first two forms keep the secret out of the process list.
func ReadSecret(cmd *cobra.Command, flag, value string) (string, error) {
	var b []byte
	var err error
	file, named := strings.CutPrefix(value, "@")
	switch {
	case value == "-":
		b, err = io.ReadAll(io.LimitReader(cmd.InOrStdin(), MaxSecretSize))
	case named:
		b, err = os.ReadFile(file)
	default:
		return value, nil
	}
	if err != nil {
		return "", Usagef("--%s: %v", flag, err)
	}
	if b = bytes.TrimSpace(textfile.DecodeCredential(b)); len(b) == 0 {
		return "", Usagef("--%s: no token found in %s", flag, value)
	}
	return string(b), cmd.Flags().Set(flag, string(b)) // save the value, because standard input can be read only once
}

// EdgesOf returns the edge URLs and their TLS configuration from cmd's flags, the environment and
// dev.json.
func EdgesOf(cmd *cobra.Command) (urls []string, trust *tls.Config, err error) {
	s, err := LoadSession(cmd)
	if err != nil {
		return nil, nil, err
	}
	for _, e := range s.Info.Edges {
		urls = append(urls, e.URL)
	}
	if len(urls) == 0 {
		return nil, nil, Usagef("no edge configured: set --edge or --dev-file")
	}
	return urls, s.EdgeTLS, nil
}

// Connection holds the settings with which a command reaches a cluster.
type Connection struct {
	Control []string // URLs; empty if no control plane is configured
	Token   string
	CAFile  string
	// Edges holds the URLs from --edge or its variable, but not those from a data directory.
	Edges               []string
	ControlTLS, EdgeTLS *tls.Config
}

// ConnectionOf returns the connection settings from cmd's flags, the environment and dev.json.
func ConnectionOf(cmd *cobra.Command) (Connection, error) {
	s, err := LoadSession(cmd)
	if err != nil {
		return Connection{}, err
	}
	c := Connection{Control: s.Info.Control, Token: s.Token, CAFile: cmp.Or(Setting(cmd, "ca", EnvCA), s.Info.CA), ControlTLS: s.TLS, EdgeTLS: s.EdgeTLS}
	if urls := Setting(cmd, "edge", envEdge); urls != "" {
		c.Edges = strings.Split(urls, ",")
	}
	return c, nil
}

// API returns a client of the control plane.
//
//nolint:ireturn // the generated Connect client is an interface
func (c Connection) API() (controlv1connect.ControlServiceClient, error) {
	return (&Session{Info: devcluster.Info{Control: c.Control}, Token: c.Token, TLS: c.ControlTLS}).Control()
}

// Environ returns the variables that give a child process the same control plane.
func (c Connection) Environ() []string {
	return []string{EnvControl + "=" + strings.Join(c.Control, ","), EnvToken + "=" + c.Token, EnvCA + "=" + c.CAFile}
}

// Setting returns the value of a flag if it was given, and otherwise that of the environment variable env.
func Setting(cmd *cobra.Command, flag, env string) string {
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

// Control returns a control plane client that fails over between nodes.
//
//nolint:ireturn // the generated Connect client is an interface
func (s *Session) Control() (controlv1connect.ControlServiceClient, error) {
	return ControlService(s, controlv1connect.NewControlServiceClient)
}

// ControlService is like Session.Control for any service of the control plane.
func ControlService[T any](s *Session, newClient operator.Constructor[T]) (none T, _ error) {
	if len(s.Info.Control) == 0 {
		return none, Usagef("no control plane configured: set --control, set --data to the directory of `parley serve` (for the packaged service, use sudo), or start `parley dev`")
	}
	c, err := operator.NewService(operator.Config{URLs: s.Info.Control, Token: s.Token, TLS: s.TLS}, newClient)
	if p, ok := errors.AsType[*problem.Error](err); ok {
		return none, Usagef("--%s: %s", p.Field, p.Msg)
	}
	return c, err
}

// EdgeClients returns one client per edge, authenticated with token. Edges in region come first.
func (s *Session) EdgeClients(token, region string) ([]*client.Client, error) {
	var first, rest []*client.Client
	for _, e := range s.Info.Edges {
		c, err := client.New(e.ClientConfig(token, s.EdgeTLS))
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
		return nil, Usagef("--region: no edge configured for region %q", region)
	}
	if all := append(first, rest...); len(all) > 0 {
		return all, nil
	}
	return nil, Usagef("no edge configured: set --edge or --data, or start `parley dev`")
}

// adminTTL is the service token lifetime for long-running commands. It must cover the longest
// import.
const adminTTL = 12 * time.Hour

// AdminClient looks up workspace and returns a client with a service token valid for adminTTL.
func (s *Session) AdminClient(ctx context.Context, workspace string) (*client.Client, *controlv1.Workspace, error) {
	control, err := s.Control()
	if err != nil {
		return nil, nil, err
	}
	found, err := control.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: workspace})
	if err != nil {
		return nil, nil, err
	}
	token, err := s.issueServiceToken(ctx, control, workspace, adminTTL)
	if err != nil {
		return nil, nil, err
	}
	edges, err := s.EdgeClients(token, "")
	if err != nil {
		return nil, nil, err
	}
	return edges[0], found.GetWorkspace(), nil
}

// issueServiceToken issues an admin token for workspace that is not tied to a user.
func (s *Session) issueServiceToken(ctx context.Context, c controlv1connect.ControlServiceClient, workspace string, ttl time.Duration) (string, error) {
	return IssueToken(ctx, c, &controlv1.IssueTokenRequest{Workspace: workspace, Role: "admin", TtlSeconds: int64(ttl.Seconds()), Purpose: s.Purpose})
}

// IssueToken has the control plane issue a workspace token.
func IssueToken(ctx context.Context, c controlv1connect.ControlServiceClient, q *controlv1.IssueTokenRequest) (string, error) {
	res, err := c.IssueToken(ctx, q)
	if err != nil {
		return "", err
	}
	return res.GetToken(), nil
}

// ServiceTokenTTL is the service token lifetime for short-running commands.
const ServiceTokenTTL = 10 * time.Minute

// ServiceClient returns a client with admin access to workspace for ServiceTokenTTL.
func (s *Session) ServiceClient(ctx context.Context, c controlv1connect.ControlServiceClient, workspace string) (*client.Client, error) {
	token, err := s.issueServiceToken(ctx, c, workspace, ServiceTokenTTL)
	if err != nil {
		return nil, err
	}
	edges, err := s.EdgeClients(token, "")
	if err != nil {
		return nil, err
	}
	return edges[0], nil
}

package provider

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"strings"

	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/textfile"
)

// settings holds the values of the provider block.
type settings struct {
	urls               []string
	token, ca, devFile string
}

// devInfo holds the control plane connection settings in dev.json.
type devInfo struct {
	Control       []string `json:"control"`
	CA            string   `json:"ca"`
	OperatorToken string   `json:"operator_token"`
}

// resolveConfig builds the client configuration. Like the CLI's flags, the provider block overrides
// the environment, which overrides dev.json.
func resolveConfig(s settings) (cfg operator.Config, err error) {
	var dev devInfo
	if file := cmp.Or(s.devFile, os.Getenv("PARLEY_DEV")); file != "" {
		b, err := textfile.Read(file)
		if err == nil {
			err = json.Unmarshal(b, &dev)
		}
		if err != nil {
			return cfg, problem.Field("dev_file", "%v: is `parley dev` running?", err)
		}
	}
	if cfg.URLs = s.urls; len(cfg.URLs) == 0 {
		cfg.URLs = dev.Control
		if all := os.Getenv("PARLEY_CONTROL"); all != "" {
			cfg.URLs = strings.Split(all, ",")
		}
	}
	if len(cfg.URLs) == 0 {
		return cfg, problem.Field("control", "no control plane URL is configured: set control or PARLEY_CONTROL")
	}
	if cfg.Token, err = readToken(cmp.Or(s.token, os.Getenv("PARLEY_TOKEN"), dev.OperatorToken)); err != nil {
		return cfg, err
	}
	if cfg.Token == "" {
		return cfg, problem.Field("token", "no operator token is configured: set token or PARLEY_TOKEN")
	}
	cfg.TLS, err = loadTLSConfig(cmp.Or(s.ca, os.Getenv("PARLEY_CA"), dev.CA))
	return cfg, err
}

func readToken(given string) (string, error) {
	file, named := strings.CutPrefix(given, "@")
	if !named {
		return given, nil
	}
	b, err := textfile.ReadCredential(file)
	if err != nil {
		return "", problem.Field("token", "%v", err)
	}
	if b = bytes.TrimSpace(b); len(b) == 0 {
		return "", problem.Field("token", "token file %s is empty", file)
	}
	return string(b), nil
}

// loadTLSConfig returns a TLS config that trusts the CA in file. If file is "", it returns nil,
// which selects the system trust store.
func loadTLSConfig(file string) (*tls.Config, error) {
	if file == "" {
		return nil, nil //nolint:nilnil // nil selects the default TLS config
	}
	pem, err := textfile.ReadCredential(file)
	if err != nil {
		return nil, problem.Field("ca_file", "%v", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, problem.Field("ca_file", "%s contains no PEM certificate", file)
	}
	return &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}, nil
}

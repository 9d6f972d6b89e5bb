package elastic

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/internal/problem"
)

// checkTimeout is the timeout for checking one address.
const checkTimeout = 5 * time.Second

// Check reports all problems with the config, with each address and, if one address works, with the
// indexes and the user's privileges. It is read-only.
func Check(ctx context.Context, cfg Config) error {
	unavailable, faults := runChecks(ctx, cfg, checkIndexesAndOwner(cfg.Owner), (*client).checkPrivileges, checkReplicas(cfg.Replicas))
	return errors.Join(append(unavailable, faults...)...)
}

// CheckAccess reports the indexes that reject writes whatever the user's privileges. Call it after
// Check. It writes no document, because deleting one would make Expunge rewrite a segment.
func CheckAccess(ctx context.Context, cfg Config) error {
	unavailable, faults := runChecks(ctx, cfg, (*client).checkBlocks)
	return errors.Join(append(unavailable, faults...)...)
}

// Ready runs the startup checks of Open. Unlike Check, it tolerates unavailable addresses as long
// as one responds, and the lack of privileges that startup does not need.
func Ready(ctx context.Context, cfg Config) error {
	unavailable, faults := runChecks(ctx, cfg, checkIndexesAndOwner(cfg.Owner))
	if len(faults) > 0 || len(unavailable) == len(cfg.Addresses) {
		return errors.Join(append(unavailable, faults...)...)
	}
	return nil
}

// runChecks returns the errors of unavailable addresses separately from problems that the operator
// must fix. It runs clusterChecks on one address that works.
func runChecks(ctx context.Context, cfg Config, clusterChecks ...func(*client, context.Context, string) error) (unavailable, faults []error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, []error{err}
	}
	s, err := cfg.loadSecrets(nil)
	if err != nil {
		return nil, []error{err}
	}
	clients, errs := make([]*client, len(cfg.Addresses)), make([]error, len(cfg.Addresses))
	var all sync.WaitGroup
	for i, a := range cfg.Addresses {
		all.Go(func() {
			if clients[i], errs[i] = newClient(&cfg, &s, []string{a}); errs[i] == nil {
				errs[i] = clients[i].checkNode(ctx, a)
			}
		})
	}
	all.Wait()
	var good *client
	for i, err := range errs {
		switch {
		case err == nil:
			good = clients[i]
		case problem.Is(err, problem.Unavailable):
			unavailable = append(unavailable, err)
		default:
			faults = append(faults, err)
		}
	}
	for _, check := range clusterChecks {
		if good == nil {
			break
		}
		if err := check(good, ctx, cfg.Prefix); err != nil {
			faults = append(faults, err)
		}
	}
	for _, c := range clients {
		if c != nil {
			c.close()
		}
	}
	return unavailable, faults
}

// checkNode verifies that address serves a supported version of Elasticsearch or OpenSearch.
func (c *client) checkNode(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	var got struct {
		Nodes map[string]struct {
			Name    string `json:"name"`
			Version string `json:"version"`
		} `json:"nodes"`
	}
	err := c.do(ctx, esapi.NodesInfoRequest{FilterPath: []string{"nodes.*.name", "nodes.*.version"}}, &got)
	if err != nil {
		return diagnose(err, address)
	}
	for _, n := range got.Nodes {
		if major, _, _ := strings.Cut(n.Version, "."); !slices.Contains(c.supportedVersions(), major) {
			return problem.New(problem.Unsupported, "elasticsearch %s: node %s runs version %s; version %s is needed",
				address, n.Name, n.Version, strings.Join(c.supportedVersions(), " or "))
		}
	}
	if len(got.Nodes) == 0 {
		return problem.New(problem.Unavailable, "elasticsearch %s: the server reports no nodes; the cluster may not have formed yet", address)
	}
	return nil
}

func diagnose(err error, address string) error {
	switch status := statusOf(err); {
	case errors.Is(err, errNotElastic):
		return problem.Wrap(err, problem.Invalid, "elasticsearch %s: the server is not Elasticsearch or OpenSearch; check the address", address)
	case status == http.StatusUnauthorized:
		return problem.Wrap(err, problem.Unauthentic, "elasticsearch %s: authentication failed; check username and password_file, or api_key_file", address)
	case status == http.StatusForbidden:
		return problem.Wrap(err, problem.Denied, "elasticsearch %s: the request for cluster information was denied (%v); grant the user the cluster privilege monitor", address, err)
	case status == http.StatusBadGateway, status == http.StatusServiceUnavailable, status == http.StatusGatewayTimeout:
		return problem.Wrap(err, problem.Unavailable, "elasticsearch %s: the server or a proxy in front of it returned %v; check that the cluster is running", address, err)
	case status != 0:
		return problem.Wrap(err, problem.Unavailable, "elasticsearch %s: the server returned %v", address, err)
	case strings.Contains(err.Error(), "does not look like a TLS handshake"), strings.Contains(err.Error(), "HTTP response to HTTPS"):
		return problem.Wrap(err, problem.Invalid, "elasticsearch %s: the server uses http, not https; correct the address", address)
	case strings.Contains(err.Error(), "remote error: tls"):
		return problem.Wrap(err, problem.Invalid, "elasticsearch %s: the server rejected the TLS handshake; check cert_file and key_file: %v", address, err)
	case strings.Contains(err.Error(), "certificate"):
		return problem.Wrap(err, problem.Invalid, "elasticsearch %s: its certificate is not trusted; check ca_file: %v", address, err)
	case errors.Is(err, context.DeadlineExceeded):
		return problem.Wrap(err, problem.Unavailable, "elasticsearch %s: accepts connections but does not respond; the node may be hung, or the server may not be Elasticsearch", address)
	default:
		return problem.Wrap(err, problem.Unavailable, "elasticsearch %s: the server can't be reached or sent an invalid response: %v", address, err)
	}
}

// checkIndexes verifies that the existing indexes and template with our prefix belong to Parley.
func (c *client) checkIndexes(ctx context.Context, prefix string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	found, err := c.schemas(ctx, prefix)
	if err == nil { // also check indexes that only match our naming pattern, since we could write to them later
		var named map[string]int
		named, err = c.schemas(ctx, prefix+indexSuffixPattern)
		if len(named) > 0 {
			maps.Copy(named, found)
			found = named
		}
	}
	if err != nil {
		err = setupError(err, "inspect the indexes with prefix "+prefix, "the index privileges manage, read and write on "+prefix+" and "+prefix+"-*")
	} else {
		err = validateIndexes(found, prefix)
	}
	return errors.Join(err, c.checkTemplate(ctx, prefix))
}

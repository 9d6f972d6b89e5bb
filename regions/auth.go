package regions

import (
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/network"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Holder is a certificate that a process of Parley shows to a region's etcd, which knows it by its
// common name.
type Holder struct {
	pki.Identity

	CommonName string
}

// etcdRoot is etcd's own name for who may do everything.
const etcdRoot = "root"

// Guard has a region's etcd let each holder write only what is its own to say: the control plane all,
// an edge and a cell what registers them. It refuses to lock out what is registered now. The caller's
// certificate has to be a control node's, and among the holders. Again, it adds what is new.
func Guard(ctx context.Context, endpoints []string, conf *tls.Config, holders []Holder) error {
	if !slices.ContainsFunc(holders, func(h Holder) bool { return h.Role == pki.RoleControl }) {
		return problem.Field("certs", "hold no control node's certificate: nobody could publish routes")
	}
	c, err := dial(endpoints, conf, network.Network{})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all is done or failed by then
	if err := checkNoLockout(ctx, c, holders); err != nil {
		return err
	}
	if err := ignoreExists(c.UserAddWithOptions(ctx, etcdRoot, "", &clientv3.UserAddOptions{NoPassword: true})); err != nil {
		return err
	}
	if err := ignoreExists(c.RoleAdd(ctx, etcdRoot)); err != nil {
		return err
	}
	if err := ignoreExists(c.UserGrantRole(ctx, etcdRoot, etcdRoot)); err != nil {
		return err
	}
	for _, h := range holders {
		if err := grant(ctx, c, h); err != nil {
			return err
		}
	}
	return ignoreExists(c.AuthEnable(ctx))
}

// Unguard has it let every holder of a certificate write everything, as before.
func Unguard(ctx context.Context, endpoints []string, conf *tls.Config) error {
	c, err := dial(endpoints, conf, network.Network{})
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // as above
	return ignoreExists(c.AuthDisable(ctx))
}

// ignoreExists takes what is there already for done.
func ignoreExists[T any](_ T, err error) error {
	if err == nil || errors.Is(err, rpctypes.ErrUserAlreadyExist) || errors.Is(err, rpctypes.ErrRoleAlreadyExist) {
		return nil
	}
	return problem.Wrap(err, problem.Unavailable, "the region's etcd did not take it: %v", err)
}

// grant gives a holder a user and a role of its own.
func grant(ctx context.Context, c *clientv3.Client, h Holder) error {
	if err := ignoreExists(c.UserAddWithOptions(ctx, h.CommonName, "", &clientv3.UserAddOptions{NoPassword: true})); err != nil {
		return err
	}
	role := h.CommonName
	if h.Role == pki.RoleControl {
		role = etcdRoot
	} else if err := createRole(ctx, c, h); err != nil {
		return err
	}
	return ignoreExists(c.UserGrantRole(ctx, h.CommonName, role))
}

func createRole(ctx context.Context, c *clientv3.Client, h Holder) error {
	if err := ignoreExists(c.RoleAdd(ctx, h.CommonName)); err != nil {
		return err
	}
	if err := ignoreExists(c.RoleGrantPermission(ctx, h.CommonName, prefix, clientv3.GetPrefixRangeEnd(prefix), clientv3.PermissionType(clientv3.PermRead))); err != nil {
		return err
	}
	for _, own := range ownKeys(h) {
		end := ""
		if strings.HasSuffix(own, "/") {
			end = clientv3.GetPrefixRangeEnd(prefix + own)
		}
		if err := ignoreExists(c.RoleGrantPermission(ctx, h.CommonName, prefix+own, end, clientv3.PermissionType(clientv3.PermReadWrite))); err != nil {
			return err
		}
	}
	return nil
}

// ownKeys are what a process registers itself under; those with a slash at the end are prefixes.
func ownKeys(h Holder) []string {
	switch h.Role {
	case pki.RoleEdge:
		return []string{liveEdgesPrefix + h.Name}
	case pki.RoleGateway, pki.RoleCell:
		cell := string(h.Cell)
		own := []string{serversPrefix + cell + "/", loadsPrefix + cell, loadsPrefix + cell + "/"}
		if h.Role == pki.RoleGateway {
			own = append(own, gatewaysPrefix+cell+"/")
		}
		return own
	default:
		return nil
	}
}

// checkNoLockout names what is registered and would be locked out.
func checkNoLockout(ctx context.Context, c *clientv3.Client, holders []Holder) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	res, err := c.Get(ctx, prefix+livePrefix, clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "the region's etcd does not answer: %v", err)
	}
	writable := func(key string) bool {
		return slices.ContainsFunc(holders, func(h Holder) bool {
			return slices.ContainsFunc(ownKeys(h), func(own string) bool { return key == own || strings.HasSuffix(own, "/") && strings.HasPrefix(key, own) })
		})
	}
	var out []string
	for _, kv := range res.Kvs {
		if key := strings.TrimPrefix(string(kv.Key), prefix); !writable(key) {
			out = append(out, strings.TrimPrefix(key, livePrefix))
		}
	}
	if len(out) > 0 {
		return problem.New(problem.Conflict, "these are registered, and no certificate among those given is theirs; nothing was changed: %s", strings.Join(out, ", "))
	}
	return nil
}

// HolderOf reads a certificate.
func HolderOf(certificate []byte) (Holder, error) {
	id, name, err := pki.ReadCertificate(certificate)
	if err == nil && (id.Role == pki.RoleGateway || id.Role == pki.RoleCell) && id.Cell == topology.CellID("") {
		err = problem.New(problem.Invalid, "the certificate of %s names no cell", id.Name)
	}
	return Holder{id, name}, err
}

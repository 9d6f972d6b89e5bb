package regions

import (
	"encoding/json"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Sign signs a statement and returns the signer's certificate with the signature.
type Sign func(statement []byte) (signer, signature []byte, err error)

// Verify returns an error unless the signature was made by the control plane.
type Verify func(statement, signer, signature []byte) error

// proof is the control plane's signature over the routes changed in one transaction. Every such
// transaction overwrites it. Watchers receive a transaction's events together, so individual routes
// need no signature.
type proof struct {
	Signer    []byte `json:"signer"`
	Signature []byte `json:"signature"`
}

// statement returns the bytes to sign: the changed routes in write order.
func statement(region topology.RegionID, changes []update) []byte {
	b := []byte("parley routes 1\n" + region + "\n")
	for _, u := range changes {
		if !strings.HasPrefix(u.key, routesPrefix) {
			continue
		}
		b = append(b, u.key...)
		if !u.deleted {
			b = append(append(b, ' '), u.value...)
		}
		b = append(b, '\n')
	}
	return b
}

// proofOf returns the operation that stores the signature of a transaction's routes.
func (p *Publisher) proofOf(changes []Change) (clientv3.Op, error) {
	us := make([]update, len(changes))
	for i, c := range changes {
		us[i] = update{key: c.key, value: []byte(c.value), deleted: c.delete}
	}
	var sig proof
	var err error
	if sig.Signer, sig.Signature, err = p.sign(statement(p.region, us)); err != nil {
		return clientv3.Op{}, err
	}
	b, err := json.Marshal(sig)
	return clientv3.OpPut(prefix+keyProof, string(b)), err
}

// verifyRoutes returns an error unless the control plane signed the route changes of a transaction.
func verifyRoutes(region topology.RegionID, changes []update, verify Verify) error {
	for _, u := range changes {
		if u.key != keyProof || u.deleted {
			continue
		}
		var sig proof
		if err := json.Unmarshal(u.value, &sig); err != nil {
			return problem.Wrap(err, problem.Unauthentic, "cannot decode the route signature")
		}
		return verify(statement(region, changes), sig.Signer, sig.Signature)
	}
	return problem.New(problem.Unauthentic, "routes were changed without a signature")
}

func updateOf(e *clientv3.Event) update {
	return update{key: strings.TrimPrefix(string(e.Kv.Key), prefix), value: e.Kv.Value, deleted: e.Type == clientv3.EventTypeDelete}
}

// transactions groups watch events by transaction. etcd never splits a transaction across
// responses.
func transactions(events []*clientv3.Event) [][]update {
	var out [][]update
	revision := int64(0)
	for _, e := range events {
		if e.Kv.ModRevision != revision {
			out = append(out, nil)
			revision = e.Kv.ModRevision
		}
		out[len(out)-1] = append(out[len(out)-1], updateOf(e))
	}
	return out
}

// workspacesOf returns the workspaces whose routes changed.
func workspacesOf(changes []update) []topology.WorkspaceID {
	var out []topology.WorkspaceID
	for _, u := range changes {
		if ws, ok := strings.CutPrefix(u.key, routesPrefix); ok {
			out = append(out, topology.WorkspaceID(ws))
		}
	}
	return out
}

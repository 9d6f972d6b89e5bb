package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"parley/app/cli/cmdutil"
	"parley/app/internal/bundle"
	"parley/controlplane/api"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
)

const (
	// bundleCallTimeout limits one attempt to read from the control plane.
	bundleCallTimeout = 10 * time.Second
	// bundleConcurrency limits the machines that are read concurrently.
	bundleConcurrency = 64
	// bundlePageSize limits each list, such as that of the latest events.
	bundlePageSize = 1000
)

// collector fills a debug bundle with whatever responds.
type collector struct {
	cmd        *cobra.Command
	archive    *bundle.Writer
	cpuProfile time.Duration
}

// controlNode holds the clients of one control node, and its list of machines.
type controlNode struct {
	control     controlv1connect.ControlServiceClient
	bundles     controlv1connect.DebugBundleServiceClient
	diagnostics controlv1connect.DiagnosticsServiceClient
	machines    []*controlv1.BundleMachine
	err         error // why it has not listed them
}

// bundleSource is a machine and the client that reaches it.
type bundleSource struct {
	*controlv1.BundleMachine
	client controlv1connect.DiagnosticsServiceClient
}

// run collects everything concurrently, and closes the archive.
func (c collector) run(ctx context.Context) (bundle.Manifest, error) {
	node, err := c.chooseNode(ctx)
	if err != nil {
		return bundle.Manifest{}, err
	}
	var sources []bundleSource
	for _, m := range node.machines {
		sources = append(sources, bundleSource{m, node.diagnostics})
	}
	if node.err != nil && cmdutil.Setting(c.cmd, "control", cmdutil.EnvControl) == "" {
		if local, err := openLocal(c.cmd); err == nil { // this machine's certificate needs no control node
			defer local.Close()
			for name, client := range local.Diagnostics() {
				sources = append(sources, bundleSource{&controlv1.BundleMachine{Name: name}, client})
			}
		}
	}
	var (
		all     sync.WaitGroup
		auditID string
		status  *statusOutput
	)
	all.Go(func() { auditID = recordBundle(ctx, node.bundles) })
	all.Go(func() { status = c.addStatus(ctx, node) })
	all.Go(func() { c.addLists(ctx, node) })
	c.addMachines(ctx, sources)
	all.Wait()
	if node.err != nil {
		c.archive.AddMissing("list of machines", bundle.Reason(node.err))
	}
	c.listOthers(status, sources, node.err)
	manifest, err := c.archive.Close(auditID)
	if err = cmp.Or(c.cmd.Context().Err(), err); err == nil && manifest.IsEmpty() {
		if operator.LacksService(node.err) {
			return manifest, problem.New(problem.Unsupported, "the control plane's version does not support this command; upgrade it first")
		}
		return manifest, cmp.Or(node.err, error(problem.New(problem.Unavailable, "nothing has responded in time; try again, or raise --timeout")))
	}
	return manifest, err
}

// chooseNode asks all configured control nodes for the machines, and returns the first that lists them, so that one that hangs
// costs no time. Otherwise it prefers one that responds. It fails if the token is refused.
func (c collector) chooseNode(ctx context.Context) (best controlNode, _ error) {
	s, err := cmdutil.LoadSession(c.cmd)
	if err == nil {
		_, err = s.Control()
	}
	if err != nil {
		return best, err
	}
	ctx, cancel := context.WithTimeout(ctx, bundleCallTimeout)
	defer cancel()
	results := make(chan controlNode, len(s.Info.Control))
	for _, url := range s.Info.Control {
		one, n := *s, controlNode{}
		one.Info.Control = []string{url}
		n.control, _ = one.Control() // the settings are valid
		n.bundles, _ = cmdutil.ControlService(&one, controlv1connect.NewDebugBundleServiceClient)
		n.diagnostics, _ = cmdutil.ControlService(&one, controlv1connect.NewDiagnosticsServiceClient)
		go func() {
			r, err := n.bundles.ListBundleMachines(ctx, &controlv1.ListBundleMachinesRequest{})
			n.machines, n.err = r.GetMachines(), err
			results <- n
		}()
	}
	var refusal error
	for range s.Info.Control {
		switch n := <-results; {
		case n.err == nil:
			return n, nil
		case slices.Contains([]problem.Kind{problem.Unauthentic, problem.Denied}, operator.KindOf(n.err)):
			refusal = n.err
		case best.err == nil, operator.LacksService(n.err), operator.Silent(best.err) && !operator.LacksService(best.err):
			best = n
		}
	}
	return best, refusal
}

// recordBundle returns the ID of the audit record, or "" if no leader has written one.
func recordBundle(ctx context.Context, c controlv1connect.DebugBundleServiceClient) string {
	ctx, cancel := context.WithTimeout(ctx, bundleCallTimeout)
	defer cancel()
	r, _ := c.RecordBundle(ctx, &controlv1.RecordBundleRequest{}) // each machine also logs the request
	return r.GetDone().GetAuditId()
}

// addStatus adds the output of `parley status`, and returns it.
func (c collector) addStatus(ctx context.Context, node controlNode) *statusOutput {
	limited, cancel := context.WithTimeout(ctx, 2*bundleCallTimeout)
	defer cancel()
	status, err := checkStatus(limited, node.control, false)
	c.addResponse(ctx, node, "status.json", status, err)
	return status
}

// addResponse adds a response without the credentials that only the cluster knows. If the control node cannot remove them, or
// err is not nil, it lists the file as missing.
func (c collector) addResponse(ctx context.Context, node controlNode, file string, response json.Marshaler, err error) {
	var content []byte
	if err == nil {
		content, err = response.MarshalJSON()
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, bundleCallTimeout)
		defer cancel()
		var redacted *controlv1.RedactBundleFileResponse
		redacted, err = node.bundles.RedactBundleFile(ctx, &controlv1.RedactBundleFileRequest{Json: content})
		content = redacted.GetJson()
	}
	c.archive.AddCluster(file, content, err)
}

// addLists adds the first page of several lists. Without a leader, the control node responds from its own state.
func (c collector) addLists(ctx context.Context, node controlNode) {
	control, page := node.control, &controlv1.Page{Size: bundlePageSize}
	var all sync.WaitGroup
	for file, read := range map[string]func(context.Context) (json.Marshaler, error){
		"events.json":  bundleCall(control.ListEvents, &controlv1.ListEventsRequest{Page: page}),
		"regions.json": bundleCall(control.ListRegions, &controlv1.ListRegionsRequest{Page: page}),
		"cells.json":   bundleCall(control.ListCells, &controlv1.ListCellsRequest{Page: page}),
		"moves.json":   bundleCall(control.ListMigrations, &controlv1.ListMigrationsRequest{Page: page}),
		"policy.json":  bundleCall(control.GetPlacementPolicy, &controlv1.GetPlacementPolicyRequest{}),
	} {
		all.Go(func() {
			response, err := read(ctx)
			if err != nil {
				stale, call := connect.NewClientContext(ctx)
				call.RequestHeader().Set(api.HeaderConsistency, "stale")
				response, err = read(stale)
			}
			c.addResponse(ctx, node, file, response, err)
		})
	}
	all.Wait()
}

// bundleCall returns a function that calls an RPC with a timeout.
func bundleCall[Q any, R proto.Message](rpc func(context.Context, Q) (R, error), request Q) func(context.Context) (json.Marshaler, error) {
	return func(ctx context.Context) (json.Marshaler, error) {
		ctx, cancel := context.WithTimeout(ctx, bundleCallTimeout)
		defer cancel()
		response, err := rpc(ctx, request)
		return cmdutil.Message{Message: response}, err
	}
}

func (c collector) addMachines(ctx context.Context, sources []bundleSource) {
	if len(sources) == 0 {
		return
	}
	progress := cmdutil.NewProgress(c.cmd.ErrOrStderr(), "machines", int64(len(sources)))
	defer progress.Stop()
	progress.SetPhase("collecting")
	var g errgroup.Group
	g.SetLimit(bundleConcurrency)
	for _, s := range sources {
		g.Go(func() error {
			c.archive.AddMachine(ctx, s.client, s.BundleMachine, c.cpuProfile)
			progress.Add(1)
			return nil
		})
	}
	_ = g.Wait() // the archive lists the failures
}

// listOthers lists the machines and processes in the status that were not asked. listErr is why the machines are not known, or nil.
func (c collector) listOthers(status *statusOutput, sources []bundleSource, listErr error) {
	asked := map[string]bool{}
	for _, s := range sources {
		for _, id := range append([]string{s.GetName()}, s.GetRuns()...) {
			asked[id] = true
		}
	}
	if status == nil || asked[""] { // a machine that runs alone has every role
		return
	}
	list := func(kind, id, reason string) {
		if !asked[id] {
			c.archive.AddMissing(kind+id, reason)
		}
	}
	if nodes := status.health.GetNodes(); listErr != nil && len(nodes) > 0 {
		for _, n := range nodes {
			list("machines/", n.GetName(), "no control node can relay its diagnostics")
		}
		return
	}
	const separate = "it does not run in `parley serve`; use its own log and admin endpoints"
	for _, p := range status.peers {
		list("control node ", p.GetId(), separate)
	}
	for _, cell := range status.health.GetCells() {
		list("cell ", cell.GetId(), separate)
	}
	for _, edge := range status.health.GetEdges() {
		list("edge ", edge.GetId(), separate)
	}
}

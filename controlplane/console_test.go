package controlplane_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/api"
	"parley/controlplane/controltest"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/regions"
)

// browser is a client with a cookie jar. It sends the console header if page is true.
type browser struct {
	t    *testing.T
	web  *http.Client
	page bool
}

func newBrowser(t *testing.T, c *controltest.Cluster) *browser {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &browser{t: t, web: &http.Client{Transport: c.Web(), Jar: jar}, page: true}
}

func (b *browser) options() connect.ClientOption {
	return connect.WithClientOptions(connect.WithProtoJSON(), connect.WithInterceptors(connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
			if b.page {
				r.Header().Set(api.HeaderConsole, "1")
			}
			return next(ctx, r)
		}
	})))
}

func (b *browser) console(n *controltest.Node) controlv1connect.ConsoleServiceClient {
	return controlv1connect.NewConsoleServiceClient(b.web, n.URL(), b.options())
}

func (b *browser) control(n *controltest.Node) caller {
	return caller{controlv1connect.NewControlServiceClient(b.web, n.URL(), b.options()), b.t}
}

func (b *browser) signIn(n *controltest.Node, secret string) (*controlv1.SignInResponse, error) {
	return b.console(n).SignIn(b.t.Context(), &controlv1.SignInRequest{Secret: secret})
}

// lists sends a read request to a node and returns its error.
func (b *browser) lists(n *controltest.Node) error {
	_, err := b.control(n).ListRegions(b.t.Context(), &controlv1.ListRegionsRequest{})
	return err
}

func link(t *testing.T, c controlv1connect.ControlServiceClient, ttl int64) string {
	t.Helper()
	r, err := c.CreateConsoleLink(t.Context(), &controlv1.CreateConsoleLinkRequest{TtlSeconds: ttl})
	return must(t, r, err).GetSecret()
}

func newToken(t *testing.T, c caller, name string, scopes ...string) *controlv1.CreateOperatorTokenResponse {
	t.Helper()
	r, err := c.CreateOperatorToken(t.Context(), &controlv1.CreateOperatorTokenRequest{Name: name, Scopes: scopes})
	return must(t, r, err)
}

func TestConsole(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	leader, follower := c.Leader(), c.Follower()
	admin := at(leader, t)
	viewer := newToken(t, admin, "viewer", "read")

	// Previewing a link does not consume it. The first sign-in on any node does.
	secret := link(t, follower.Client(viewer.GetSecret()), 0)
	b := newBrowser(t, c)
	look, err := b.console(follower).LookAtLink(t.Context(), &controlv1.LookAtLinkRequest{Secret: secret})
	if is := must(t, look, err).GetOperator(); is.GetName() != "viewer" || len(is.GetScopes()) != 1 || is.GetScopes()[0] != "read" {
		t.Errorf("link belongs to unexpected operator %v", is)
	}
	refused(t, b.lists(follower), problem.Unauthentic, "")
	in, err := b.signIn(follower, secret)
	if err != nil || in.GetOperator().GetName() != "viewer" {
		t.Fatalf("sign in: %v, %v", in, err)
	}
	if left := time.Until(time.UnixMicro(in.GetExpiresUs())); left < 7*time.Hour || left > 8*time.Hour {
		t.Errorf("the session lasts %s", left)
	}
	_, err = newBrowser(t, c).signIn(leader, secret)
	refused(t, err, problem.Unauthentic, "")

	// The session is valid on every node, has its token's scopes, and cannot create links or
	// tokens.
	for _, n := range c.Nodes {
		if err := b.lists(n); err != nil {
			t.Errorf("node %s: %v", n.Config.ID, err)
		}
	}
	_, err = b.control(follower).CreateRegion(t.Context(), &controlv1.CreateRegionRequest{Region: &controlv1.Region{Id: "eu", EtcdEndpoints: []string{"h:1"}}})
	refused(t, err, problem.Denied, "")
	_, err = b.control(follower).CreateConsoleLink(t.Context(), &controlv1.CreateConsoleLinkRequest{})
	refused(t, err, problem.Denied, "")
	boss := newBrowser(t, c)
	if _, err := boss.signIn(leader, link(t, admin, 60)); err != nil {
		t.Fatal(err)
	}
	boss.control(leader).region("eu", c.Etcd("eu").Addr())
	if e := admin.audit(1, "").GetEntries()[0]; e.GetActor() != "bootstrap" || e.GetAction() != "region.create" {
		t.Errorf("audit entry: %v", e)
	}
	_, err = boss.control(leader).CreateOperatorToken(t.Context(), &controlv1.CreateOperatorTokenRequest{Name: "x"})
	refused(t, err, problem.Denied, "")

	// A cross-site request has the cookie but not the header.
	b.page = false
	refused(t, b.lists(follower), problem.Unauthentic, "")
	_, err = b.console(follower).SignOut(t.Context(), &controlv1.SignOutRequest{})
	refused(t, err, problem.Unauthentic, "")
	b.page = true

	// The console calls other nodes with a key, which works without the cookie and cannot create
	// links.
	made, err := b.console(leader).CreateKey(t.Context(), &controlv1.CreateKeyRequest{})
	key := must(t, made, err).GetKey()
	if _, err := follower.Client(key).ListRegions(t.Context(), &controlv1.ListRegionsRequest{}); err != nil {
		t.Errorf("request with a key: %v", err)
	}
	_, err = follower.Client(key).CreateConsoleLink(t.Context(), &controlv1.CreateConsoleLinkRequest{})
	refused(t, err, problem.Denied, "")

	// After a leader failover the session is still valid and a used link is still rejected.
	leader.Stop()
	next := c.Leader()
	retried(t, "the new leader accepts the session", func(context.Context) error { return b.lists(next) })
	_, err = newBrowser(t, c).signIn(next, secret)
	refused(t, err, problem.Unauthentic, "")

	// A session ends when its token is revoked or when it expires.
	_, err = at(next, t).RevokeOperatorToken(t.Context(), &controlv1.RevokeOperatorTokenRequest{Id: viewer.GetOperatorToken().GetId()})
	if err != nil {
		t.Fatal(err)
	}
	refused(t, b.lists(next), problem.Unauthentic, "")
	_, err = next.Client(key).ListRegions(t.Context(), &controlv1.ListRegionsRequest{})
	refused(t, err, problem.Unauthentic, "")
	old := link(t, at(next, t), 60)
	c.Advance(2 * time.Minute)
	_, err = newBrowser(t, c).signIn(next, old)
	refused(t, err, problem.Unauthentic, "")
	if err := boss.lists(next); err != nil {
		t.Errorf("two minutes later: %v", err)
	}
	c.Advance(8 * time.Hour)
	refused(t, boss.lists(next), problem.Unauthentic, "")
}

// copyCookies returns another browser with the cookies that b has now.
func (b *browser) copyCookies(c *controltest.Cluster) *browser {
	b.t.Helper()
	u, err := url.Parse(c.Nodes[0].URL())
	if err != nil {
		b.t.Fatal(err)
	}
	other := newBrowser(b.t, c)
	other.web.Jar.SetCookies(u, b.web.Jar.Cookies(u))
	return other
}

func TestConsole_SignOutEndsTheSessionOnEveryNode(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	signedIn := func() (b *browser, key string) {
		b = newBrowser(t, c)
		if _, err := b.signIn(c.Follower(), link(t, at(c.Leader(), t), 0)); err != nil {
			t.Fatal(err)
		}
		made, err := b.console(c.Leader()).CreateKey(t.Context(), &controlv1.CreateKeyRequest{})
		return b, must(t, made, err).GetKey()
	}
	signOut := func(n *controltest.Node, b *browser, key string) error {
		ctx, call := connect.NewClientContext(t.Context())
		if key != "" {
			call.RequestHeader().Set("Authorization", "Bearer "+key)
		}
		_, err := b.console(n).SignOut(ctx, &controlv1.SignOutRequest{})
		return err
	}
	hasEnded := func(b *browser, key string) {
		t.Helper()
		for _, n := range c.Nodes {
			refused(t, b.lists(n), problem.Unauthentic, "")
			_, err := n.Client(key).ListRegions(t.Context(), &controlv1.ListRegionsRequest{})
			refused(t, err, problem.Unauthentic, "")
			c.Await("the node refuses a read that it serves itself", func() bool {
				_, err := b.control(n).GetStatus(t.Context(), &controlv1.GetStatusRequest{})
				return operator.KindOf(err) == problem.Unauthentic
			})
		}
	}
	bystander, bystanderKey := signedIn()

	// The old cookie is put back after a sign-out.
	b, key := signedIn()
	old := b.copyCookies(c)
	testutil.Must(t, old.lists(c.Leader()))
	testutil.Must(t, signOut(c.Follower(), b, ""))
	hasEnded(old, key)
	testutil.Must(t, signOut(c.Follower(), old, ""))

	// After a failover, the page signs out with its key, and the browser keeps the cookie. A retry succeeds too.
	b, key = signedIn()
	for range 2 {
		testutil.Must(t, signOut(c.Follower(), newBrowser(t, c), key))
	}
	hasEnded(b, key)

	// A new sign-in ends the session that it replaces.
	b, key = signedIn()
	old = b.copyCookies(c)
	if _, err := b.signIn(c.Leader(), link(t, at(c.Leader(), t), 0)); err != nil {
		t.Fatal(err)
	}
	hasEnded(old, key)
	testutil.Must(t, b.lists(c.Leader()))
	records, err := at(c.Leader(), t).ListAudit(t.Context(), &controlv1.ListAuditRequest{Action: "console.sign_out", Actor: "bootstrap"})
	if n := len(must(t, records, err).GetEntries()); n != 3 {
		t.Errorf("got %d audit records of sign-outs, want 3", n)
	}

	// An expired key cannot end its session, and does not pretend to.
	c.Advance(11 * time.Minute)
	refused(t, signOut(c.Leader(), newBrowser(t, c), bystanderKey), problem.Unauthentic, "")

	c.Leader().Stop()
	next := c.Leader()
	retried(t, "the new leader accepts another session", func(context.Context) error { return bystander.lists(next) })
	refused(t, old.lists(next), problem.Unauthentic, "")
}

// A restore or a recovery may lose the record of a sign-out, so the reconciliation that follows ends all sessions.
func TestConsole_ReconciliationEndsSessions(t *testing.T) {
	t.Parallel()
	c := controltest.PrepareNodes(t, 1)
	c.Nodes[0].Start()
	n, b := c.Leader(), newBrowser(t, c)
	if _, err := b.signIn(n, link(t, at(n, t), 0)); err != nil {
		t.Fatal(err)
	}
	testutil.Must(t, appendEntry(n, state.BeginReconcile, state.ReconcileBody{Reason: "a snapshot restore"}))
	refused(t, b.lists(n), problem.Unauthentic, "")
	if _, err := b.signIn(n, link(t, at(n, t), 0)); err != nil {
		t.Fatal(err)
	}
	testutil.Must(t, b.lists(n))
}

// Without a leader, a node still identifies sessions. If its state may be incomplete, it returns
// Unavailable instead of rejecting the session.
func TestConsole_NoLeader(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	admin := at(c.Leader(), t)
	unused := link(t, admin, 0)
	b := newBrowser(t, c)
	if _, err := b.signIn(c.Leader(), link(t, admin, 0)); err != nil {
		t.Fatal(err)
	}
	last := c.Nodes[2]
	asks := func(stale bool) error {
		ctx, call := connect.NewClientContext(t.Context())
		if stale {
			call.RequestHeader().Set(api.HeaderConsistency, "stale")
		}
		_, err := b.console(last).GetSession(ctx, &controlv1.GetSessionRequest{})
		return err
	}
	c.Await("the session is replicated to the last node", func() bool { return asks(true) == nil })
	c.Nodes[0].Stop()
	c.Nodes[1].Stop()
	c.Await("there is no leader", func() bool { return operator.KindOf(asks(false)) == problem.Unavailable })
	if err := asks(true); err != nil {
		t.Errorf("stale GetSession without a leader: %v", err)
	}
	_, err := newBrowser(t, c).signIn(last, unused)
	refused(t, err, problem.Unavailable, "")
	_, err = b.console(last).SignOut(t.Context(), &controlv1.SignOutRequest{})
	refused(t, err, problem.Unavailable, "")
	last.Stop()
	last.Start() // the node does not apply its log until there is a leader
	refused(t, asks(true), problem.Unavailable, "")
	c.Nodes[0].Start()
	retried(t, "the session is accepted again", func(context.Context) error { return asks(false) })
}

// CORS allows the origins of control nodes and no others.
func TestConsole_CORSAllowsOnlyControlNodes(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	for _, n := range c.Nodes {
		for origin, may := range map[string]bool{c.Nodes[0].URL(): true, c.Nodes[2].URL(): true, "https://example.org": false, strings.Replace(c.Nodes[0].URL(), "https", "http", 1): false, "null": false} {
			for _, method := range []string{http.MethodOptions, http.MethodPost} {
				r, err := http.NewRequestWithContext(t.Context(), method, n.URL()+controlv1connect.ControlServiceListRegionsProcedure, strings.NewReader("{}"))
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Origin", origin)
				r.Header.Set("Content-Type", "application/json")
				r.Header.Set("Authorization", "Bearer "+controltest.Secret)
				res, err := c.Web().RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.Copy(io.Discard, res.Body)
				_ = res.Body.Close()
				got := strings.Join(res.Header.Values("Access-Control-Allow-Origin"), " and ")
				if may && got != origin || !may && got != "" || res.Header.Get("Access-Control-Allow-Credentials") != "" {
					t.Errorf("%s from %s: got Access-Control-Allow-Origin %q", method, origin, got)
				}
			}
		}
	}
}

// A drain continues after the request that started it. Operators can monitor, stop and undo it.
func TestMigrationBatches(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	etcd := c.Etcd("eu")
	one, two := etcd.Cell("eu-1"), etcd.Cell("eu-2")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	w := do.workspace("acme", "eu")
	c.Await("acme is active", func() bool { return do.see("acme").GetState() == "active" })
	drain := func(n *controltest.Node, is *controlv1.Convoy, dry bool) (*controlv1.StartConvoyResponse, error) {
		return at(n, t).StartConvoy(t.Context(), &controlv1.StartConvoyRequest{Convoy: is, Mutation: &controlv1.Mutation{DryRun: dry}})
	}
	_, err := drain(c.Leader(), &controlv1.Convoy{Cell: "eu-1"}, false)
	refused(t, err, problem.Conflict, "") // there is no other cell
	_, err = drain(c.Leader(), &controlv1.Convoy{Cell: "eu-1", Region: "eu"}, true)
	refused(t, err, problem.Invalid, "cell")
	_, err = drain(c.Leader(), &controlv1.Convoy{Cell: "eu-1", Plan: "0123456789ab"}, true)
	refused(t, err, problem.Invalid, "plan")
	do.cell("eu-2", "eu")
	report := func() {
		for id, cell := range map[topology.CellID]*controltest.Cell{"eu-1": one, "eu-2": two} {
			if err := cell.ReportLoad(regions.Load{Cell: id, Connections: 60, At: time.Now()}); err != nil {
				t.Fatal(err)
			}
		}
	}
	c.Await("the cell can be drained", func() bool {
		report()
		r, err := drain(c.Follower(), &controlv1.Convoy{Cell: "eu-1"}, true)
		return err == nil && len(r.GetMigrations()) == 1 && r.GetMigrations()[0].GetTo() == "eu-2" && r.GetConvoy().GetWorkspaces() == 1
	})
	if got, err := do.GetCell(t.Context(), &controlv1.GetCellRequest{Id: "eu-1"}); err != nil || got.GetCell().GetState() != "active" {
		t.Errorf("after a dry run the cell is %v, %v", got, err)
	}
	begun, err := drain(c.Follower(), &controlv1.Convoy{Cell: "eu-1"}, false)
	if err != nil {
		t.Fatal(err)
	}
	c.Await("acme moves", func() bool {
		report()
		r, err := do.ListMigrations(t.Context(), &controlv1.ListMigrationsRequest{})
		return err == nil && len(r.GetMigrations()) == 1 && r.GetMigrations()[0].GetWorkspace() == w.GetId() && r.GetMigrations()[0].GetActor() == "drain of cell eu-1"
	})
	getBatch := func() *controlv1.Convoy {
		r, err := at(c.Follower(), t).ListConvoys(t.Context(), &controlv1.ListConvoysRequest{})
		if all := must(t, r, err).GetConvoys(); len(all) == 1 && all[0].GetId() == begun.GetConvoy().GetId() {
			return all[0]
		}
		t.Fatalf("migration batches: %v", r)
		return nil
	}
	if is := getBatch(); is.GetEndedUs() != 0 || is.GetWorkspaces() != 1 || is.GetActor() != "bootstrap" {
		t.Errorf("running batch: %v", is)
	}
	undo := func(dry bool) int {
		r, err := do.Undrain(t.Context(), &controlv1.UndrainRequest{Cell: "eu-1", Mutation: &controlv1.Mutation{DryRun: dry}})
		return len(must(t, r, err).GetMigrations())
	}
	if n := undo(true); n != 1 || getBatch().GetEndedUs() != 0 {
		t.Errorf("%d moves would be cancelled", n)
	}
	stopped, err := do.StopConvoy(t.Context(), &controlv1.StopConvoyRequest{Id: begun.GetConvoy().GetId()})
	if must(t, stopped, err); getBatch().GetHalted() != "stopped by bootstrap" || getBatch().GetMoved() != 0 {
		t.Errorf("stopped batch: %v", getBatch())
	}
	if n := undo(false); n != 1 {
		t.Errorf("%d moves were cancelled", n)
	}
	c.Await("the drain has ended", func() bool {
		r, err := do.ListDrains(t.Context(), &controlv1.ListDrainsRequest{})
		return err == nil && len(r.GetDrains()) == 0
	})
	_, err = do.StopConvoy(t.Context(), &controlv1.StopConvoyRequest{Id: "none"})
	refused(t, err, problem.NotFound, "")
	if got := operator.KindOf(err); got != problem.NotFound {
		t.Errorf("kind %s", got)
	}
	trends, err := do.ListTrends(t.Context(), &controlv1.ListTrendsRequest{})
	if all := must(t, trends, err).GetTrends(); len(all) != 2 || len(all[0].GetAtUs()) == 0 || all[0].GetConnections()[0] != 60 {
		t.Errorf("trends: %v", all)
	}
	seen, err := do.ListSightings(t.Context(), &controlv1.ListSightingsRequest{})
	if all := must(t, seen, err).GetSightings(); len(all) != 1 || all[0].GetRegion() != "eu" || time.Since(time.UnixMicro(all[0].GetSeenUs())) > controltest.Patience {
		t.Errorf("observed region statuses: %v", all)
	} else if got := all[0].GetCells(); !slices.Equal(got, []string{"eu-1", "eu-2"}) {
		t.Errorf("observed cells: %q", got)
	}
}

// The console previews a drain with the losses allowed, and asks the operator to accept those that the response lists.
func TestDrainPreviewListsProtectionLosses(t *testing.T) {
	t.Parallel()
	c := controltest.PrepareNodes(t, 1)
	c.Nodes[0].Start()
	etcd := c.Etcd("eu")
	cells := map[topology.CellID]*controltest.Cell{"eu-1": etcd.Cell("eu-1"), "eu-2": etcd.Cell("eu-2")}
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	do.workspace("acme", "eu")
	do.cell("eu-2", "eu")
	var losses []*controlv1.ProtectionLoss
	c.Await("the preview lists a loss", func() bool {
		for id, cell := range cells {
			testutil.Must(t, cell.ReportLoad(regions.Load{Cell: id, At: time.Now(), Protections: map[string]bool{"backups": id == "eu-1"}}))
		}
		r, err := do.StartConvoy(t.Context(), &controlv1.StartConvoyRequest{
			Convoy: &controlv1.Convoy{Cell: "eu-1", AllowProtectionLoss: true}, Mutation: &controlv1.Mutation{DryRun: true},
		})
		losses = r.GetProtectionLosses()
		return err == nil && len(losses) > 0
	})
	if len(losses) != 1 || losses[0].GetSlug() != "acme" || !strings.HasPrefix(losses[0].GetProtections()[0], "backups: ") {
		t.Errorf("got the losses %v", losses)
	}
}

// List RPCs return only the rows that match the request's filters.
func TestListWorkspaces_Filters(t *testing.T) {
	t.Parallel()
	c := controltest.Start(t)
	do := at(c.Leader(), t)
	do.region("eu")
	do.region("us")
	do.cell("eu-1", "eu")
	do.cell("us-1", "us")
	for slug, region := range map[string]string{"acme": "eu", "acme-labs": "us", "globex": "eu"} {
		do.workspace(slug, region)
	}
	for want, q := range map[string]*controlv1.ListWorkspacesRequest{
		"acme acme-labs globex": {}, "acme acme-labs": {Search: " ACME "}, "acme globex": {Cell: "eu-1"}, "acme-labs": {HomeRegion: "us", Search: "acme"}, "": {Search: "none"},
	} {
		r, err := do.ListWorkspaces(t.Context(), q)
		got := map[string]bool{}
		for _, w := range must(t, r, err).GetWorkspaces() {
			got[w.GetSlug()] = true
		}
		if len(got) != len(strings.Fields(want)) {
			t.Errorf("%v gives %v", q, got)
		}
		for slug := range strings.FieldsSeq(want) {
			if !got[slug] {
				t.Errorf("%v lacks %s", q, slug)
			}
		}
	}
	r, err := do.ListAudit(t.Context(), &controlv1.ListAuditRequest{Actor: "bootstrap", Action: "workspace.", Object: "W"})
	if n := len(must(t, r, err).GetEntries()); n != 3 {
		t.Errorf("got %d workspace audit entries, want 3", n)
	}
	r, err = do.ListAudit(t.Context(), &controlv1.ListAuditRequest{Actor: "somebody"})
	if n := len(must(t, r, err).GetEntries()); n != 0 {
		t.Errorf("got %d audit entries for an unknown actor, want 0", n)
	}
}

func TestListWorkspaces_Order(t *testing.T) {
	t.Parallel()
	c := controltest.PrepareNodes(t, 1)
	c.Nodes[0].Start()
	etcd := c.Etcd("eu")
	cell := etcd.Cell("eu-1")
	do := at(c.Leader(), t)
	do.region("eu", etcd.Addr())
	do.cell("eu-1", "eu")
	load := regions.Load{Cell: "eu-1"}
	for i, slug := range []string{"globex", "acme", "initech"} {
		id := topology.WorkspaceID(do.workspace(slug, "eu").GetId())
		load.Top = append(load.Top, regions.TopWorkspace{Workspace: id, Connections: []int{5, 1, 9}[i]})
	}
	list := func(order string) string {
		var slugs []string
		for page := (&controlv1.Page{Size: 2}); ; {
			r, err := do.ListWorkspaces(t.Context(), &controlv1.ListWorkspacesRequest{OrderBy: order, Page: page})
			for _, w := range must(t, r, err).GetWorkspaces() {
				slugs = append(slugs, w.GetSlug())
			}
			if page.Token = r.GetNextPageToken(); page.GetToken() == "" {
				return strings.Join(slugs, " ")
			}
		}
	}
	c.Await("the busiest workspace is first", func() bool {
		load.At = time.Now()
		testutil.Must(t, cell.ReportLoad(load))
		return list("connections desc") == "initech globex acme"
	})
	for order, want := range map[string]string{
		"name": "acme globex initech", "name desc": "initech globex acme", "created_us": "globex acme initech",
	} {
		if got := list(order); got != want {
			t.Errorf("by %s: got %s, want %s", order, got, want)
		}
	}
	_, err := do.ListWorkspaces(t.Context(), &controlv1.ListWorkspacesRequest{OrderBy: "size"})
	refused(t, err, problem.Invalid, "order_by")
	_, err = do.ListWorkspaces(t.Context(), &controlv1.ListWorkspacesRequest{OrderBy: "name", Page: &controlv1.Page{Token: "-1"}})
	refused(t, err, problem.Invalid, "page.token")
}

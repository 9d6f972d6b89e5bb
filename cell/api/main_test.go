package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/api"
	"parley/cell/celltest"
	"parley/cell/chat/unread"
	"parley/cell/copies/recovery"
	"parley/cell/directory"
	"parley/cell/driver/localindex"
	"parley/cell/feature/apps"
	"parley/cell/feature/authorindex"
	"parley/cell/feature/erasure"
	"parley/cell/feature/finder"
	"parley/cell/feature/inbox"
	"parley/cell/feature/scheduler"
	"parley/cell/feature/streams"
	"parley/cell/feature/worker"
	"parley/cell/store/presence"
	"parley/cell/store/search"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

const patience = time.Minute

// cell runs a cell's API on real components. Tests call it as an edge would.
type cell struct {
	authors  *authorindex.Index
	t        testing.TB
	rows     *directory.Directory
	cached   *directory.Cache
	url      string
	edge     *http.Client
	control  *http.Client
	epoch    string
	timeline topology.Timeline
	recovery recovery.Deps
	index    *index
	inbox    *inbox.Service
	fileFixture
	pages  *fakePages
	doc    *document
	online *presence.Memory
}

// index is a search index that can simulate an outage.
type index struct {
	*localindex.DB
	t    testing.TB
	away atomic.Bool
}

func (i *index) cut() (heal func()) {
	i.away.Store(true)
	return func() { i.away.Store(false) }
}

// forget deletes all documents of a workspace generation.
func (i *index) forget(p topology.Place) {
	i.t.Helper()
	if _, err := i.Sweep(i.t.Context(), p, time.Now().Add(time.Minute), 1_000_000); err != nil {
		i.t.Fatal(err)
	}
}

// Find hangs during a simulated outage, whereas Put fails.
func (i *index) Find(ctx context.Context, q search.Query) ([]search.Hit, error) {
	if i.away.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return i.DB.Find(ctx, q)
}

func (i *index) Put(ctx context.Context, docs []search.Doc) error {
	if i.away.Load() {
		return problem.New(problem.Unavailable, "away")
	}
	return i.DB.Put(ctx, docs)
}

var place = topology.Place{Workspace: "W1", Generation: 1}

// sharedDocument is the OpenAPI document of all cells, because encoding it costs more than most tests.
var sharedDocument atomic.Pointer[document]

// newCell serves workspace W1 at epoch 3, with ann, bob, cid and an admin, root.
func newCell(t testing.TB) *cell { //nolint:thelper // most callers are tests
	t.Helper()
	base := celltest.New(t, celltest.Config{Cache: directory.CacheConfig{TTL: time.Millisecond}})
	base.StartServer("eu-1-cs-1")
	c := &cell{t: t, epoch: "3", rows: base.Rows, cached: base.Cache, online: base.Presence}
	db, cached, servers, bus, log := base.DB, base.Cache, base.Servers, base.Bus, base.Log
	found, err := localindex.Open(localindex.Config{Dir: t.TempDir()})
	c.check(err)
	testutil.CloseAtEnd(t, found)
	c.index = &index{DB: found, t: t}
	indexer, err := worker.NewSearchIndexer(worker.SearchDeps{
		Events: db.Events(), Changes: worker.FromLog(db.Log()), History: db.History(), Directory: cached, Index: c.index, Log: log,
	})
	c.check(err)
	c.run(indexer.Run)
	mentions, err := worker.NewMentions(db.Events(), worker.FromLog(db.Log()), db.ReadState(), bus, log)
	c.check(err)
	c.run(mentions.Run)
	counter := unread.New(cached, servers, db.ReadState(), bus)
	c.inbox = &inbox.Service{Directory: cached, Channels: servers, Store: db.ReadState(), Unread: counter, Bus: bus, Now: time.Now}
	deps := api.Deps{
		Cell: "eu-1", Directory: cached, Roles: cached, Roster: base.Roster,
		Channels: servers, Unread: counter, Inbox: c.inbox, Now: time.Now, Log: log,
		Search:   finder.New(finder.Deps{Index: c.index, Directory: cached, Messages: servers, Now: time.Now, Log: log}),
		Presence: c.online,
		Rebuild:  finder.NewRebuilder(cached, servers, c.index, time.Now),
	}
	c.recovery = recovery.Deps{Directory: cached, Channels: servers, Marks: db.ReadState(), Now: time.Now}
	c.addFiles(&deps, db)
	c.addNotifications(&deps, db)
	c.addRetention(&deps, db)
	c.addPreviews(&deps)
	c.addRoles(&deps)
	c.addAccounts(&deps)
	c.addSSO(&deps)
	addLDAP(&deps)
	deps.Apps = apps.New(apps.Deps{Directory: cached, Roster: base.Roster, Messages: servers, Bus: bus, Now: time.Now})
	deps.Streams = streams.New(streams.Deps{Directory: cached, Channels: servers, Now: time.Now, Log: log})
	c.authors = base.AuthorIndex()
	c.addExport(&deps)
	deps.Scheduler = scheduler.New(scheduler.Deps{Directory: cached, Channels: deps.Channels, Roster: base.Roster, Now: time.Now, Log: log})
	deps.Erasure = erasure.New(erasure.Deps{
		Directory: cached, Channels: deps.Channels, Authors: c.authors, Files: deps.Files, Records: db.ReadState(), Now: time.Now, Log: log,
	})
	c.serve(api.Handler(deps))
	if c.doc = sharedDocument.Load(); c.doc == nil {
		doc := c.ask(c.edge, "GET", "/api/v1/openapi.json", nil)
		c.check(json.Unmarshal(doc.body, &c.doc))
		sharedDocument.Store(c.doc)
	}
	c.put(directory.Workspace{ID: "W1", Epoch: 3, Generation: 1, State: directory.StateOpen})
	_, err = c.rows.PutUsers(t.Context(), place, []directory.User{
		{ID: "Uann", Name: "ann", DisplayName: "Ann"}, {ID: "Ubob", Name: "bob"}, {ID: "Ucid", Name: "cid"}, {ID: "Uroot", Name: "root", Admin: true},
	})
	c.check(err)
	return c
}

func (c *cell) check(err error) {
	c.t.Helper()
	testutil.Must(c.t, err)
}

func (c *cell) put(w directory.Workspace) {
	c.t.Helper()
	c.check(c.rows.PutWorkspace(c.t.Context(), w))
}

// run starts a component and stops it when the test ends.
func (c *cell) run(part func(context.Context, func()) error) { testutil.Run(c.t, part) }

// serve serves h over mutual TLS with a test CA.
func (c *cell) serve(h http.Handler) {
	c.t.Helper()
	ca := celltest.NewCA(c.t)
	client := func(r pki.Role) *http.Client {
		return &http.Client{Transport: celltest.Transport(c.t, ca.Issue(r, "eu-1", "one").Client(pki.RoleGateway)), Timeout: patience}
	}
	c.url = "https://" + celltest.Serve(c.t, h, ca.Issue(pki.RoleGateway, "eu-1", "one").Server(pki.RoleEdge, pki.RoleControl))
	c.edge, c.control = client(pki.RoleEdge), client(pki.RoleControl)
}

// answered is a fully read response.
type answered struct {
	t      testing.TB
	what   string
	status int
	header http.Header
	body   []byte
}

// as sends a request on behalf of user, as the edge does; "Uroot" and "" have an admin token. It
// validates the response against the OpenAPI document.
func (c *cell) as(user, method, path string, body any, headers ...string) answered {
	c.t.Helper()
	role := "member"
	if user == "Uroot" || user == "" {
		role = "admin"
	}
	a := c.ask(c.edge, method, path, body, append([]string{
		cellapi.HeaderWorkspace, "W1", cellapi.HeaderUser, user, cellapi.HeaderRole, role, cellapi.HeaderEpoch, c.epoch,
		cellapi.HeaderIssued, strconv.FormatInt(time.Now().UnixMicro(), 10),
	}, headers...)...)
	if a.status != http.StatusMisdirectedRequest { // the edge handles this status
		c.conforms(method, path, a)
		c.checkTimeline(a)
	}
	return a
}

func (c *cell) ask(client *http.Client, method, path string, body any, headers ...string) answered {
	c.t.Helper()
	var r io.Reader
	switch b := body.(type) {
	case nil:
	case string:
		r = strings.NewReader(b)
	default:
		j, err := json.Marshal(b)
		c.check(err)
		r = bytes.NewReader(j)
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, r)
	c.check(err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := client.Do(req)
	c.check(err)
	defer func() { _ = resp.Body.Close() }() // the body is fully read
	b, err := io.ReadAll(resp.Body)
	c.check(err)
	return answered{c.t, method + " " + path, resp.StatusCode, resp.Header, b}
}

// into checks the status and decodes the body into v.
func (a answered) into(status int, v any) answered {
	a.t.Helper()
	if a.status != status {
		a.t.Fatalf("%s: %d %s, want %d", a.what, a.status, a.body, status)
	}
	if got := a.header.Get("Content-Type"); got != "application/json" {
		a.t.Errorf("%s: Content-Type %q", a.what, got)
	}
	if strings.Contains(string(a.body), "$schema") {
		a.t.Errorf("%s: %s has a $schema", a.what, a.body)
	}
	d := json.NewDecoder(bytes.NewReader(a.body))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		a.t.Fatalf("%s: %s: %v", a.what, a.body, err)
	}
	return a
}

// fails checks that the response is the expected problem document.
func (a answered) fails(status int, kind problem.Kind, field string) problem.Document {
	a.t.Helper()
	var d problem.Document
	if err := json.Unmarshal(a.body, &d); err != nil {
		a.t.Fatalf("%s: %d %s is not a problem document: %v", a.what, a.status, a.body, err)
	}
	if a.status != status || d.Status != status || d.Kind != kind || d.Field != field {
		a.t.Errorf("%s: %d %s; want %d %s, field %q", a.what, a.status, a.body, status, kind, field)
	}
	if got := a.header.Get("Content-Type"); got != "application/problem+json" {
		a.t.Errorf("%s: Content-Type %q", a.what, got)
	}
	if !strings.HasPrefix(d.Detail, field) || strings.Contains(d.Detail, "validation failed") {
		a.t.Errorf("%s: %q does not explain what to fix", a.what, d.Detail)
	}
	if d.Detail == "" || d.Type != "urn:parley:problem:"+string(kind) || d.Title == "" {
		a.t.Errorf("%s: %s has a missing or wrong detail, type or title", a.what, a.body)
	}
	return d
}

// channel creates a channel as ann.
func (c *cell) channel(name string, private bool) chat.Channel {
	c.t.Helper()
	var ch chat.Channel
	c.as("Uann", "POST", "/api/v1/channels", chat.CreateChannelRequest{Name: name, Private: private}).into(201, &ch)
	return ch
}

// post posts as ann.
func (c *cell) post(ch topology.ChannelID, text string) chat.Posted {
	c.t.Helper()
	var p chat.Posted
	c.as("Uann", "POST", "/api/v1/channels/"+string(ch)+"/messages", chat.PostRequest{Text: text}).into(201, &p)
	return p
}

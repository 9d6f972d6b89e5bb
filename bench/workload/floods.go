package workload

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/cluster"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// tenant is a workspace with content for every kind of HTTP request.
type tenant struct {
	url, slug, adminToken string
	people                cluster.People
	channel               topology.ChannelID
	message               topology.MessageID
	file                  topology.FileID
	export                string
}

// tenantSize is the amount of a tenant's content.
type tenantSize struct{ messages, messageBytes, fileBytes int }

const tenantAccounts = 8

// newTenant fills the first channel of people.
func newTenant(ctx context.Context, c *cluster.Cluster, slug string, people cluster.People, size tenantSize) (_ *tenant, err error) {
	edges, err := c.Edges()
	if err != nil {
		return nil, err
	}
	t := &tenant{url: "http://" + edges[0], slug: slug, people: people, channel: people.Channels[0].ID}
	if err := t.post(ctx, c, size); err != nil {
		return nil, err
	}
	if t.adminToken, err = c.AdminToken(ctx, slug); err != nil {
		return nil, err
	}
	admin, err := c.ClientWithToken(t.adminToken)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	export, err := admin.StartExport(ctx, false)
	if err != nil {
		return nil, err
	}
	t.export = export.Export.ID
	return t, createAccounts(ctx, c, slug, tenantAccounts)
}

// post adds messages that contain "http error" but no link, and one with a file.
func (t *tenant) post(ctx context.Context, c *cluster.Cluster, size tenantSize) error {
	author, err := c.ClientWithToken(t.people.Users[0].Token)
	if err != nil {
		return err
	}
	defer author.Close()
	const sentence = "an http error came back from the old service "
	for range size.messages {
		if _, err := author.Post(ctx, t.channel, chat.PostRequest{Text: strings.Repeat(sentence, size.messageBytes/len(sentence))}); err != nil {
			return err
		}
	}
	content := make([]byte, size.fileBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	file, err := author.Upload(ctx, "build.bin", bytes.NewReader(content), int64(len(content)), client.Transfer{})
	if err != nil {
		return err
	}
	posted, err := author.Post(ctx, t.channel, chat.PostRequest{Text: "the build", FileIDs: []topology.FileID{file.ID}})
	t.file, t.message = file.ID, posted.MessageID
	return err
}

// httpKinds returns the kinds of request that tenant.request can make.
func httpKinds() []string {
	return []string{"history", "search", "sign-ins", "reactions", "downloads", "exports", "http-posts"}
}

// request returns the nth request of a kind for one of the members of the tenant's channel.
func (t *tenant) request(kind string, user, n int) (method, path, token, body string) {
	token = t.people.Users[user%len(t.people.Channels[0].Members)].Token
	messages := "/channels/" + string(t.channel) + "/messages"
	switch kind {
	case "history":
		return http.MethodGet, messages + "?limit=200", token, ""
	case "search":
		return http.MethodGet, "/search?limit=100&q=error+has:link", token, ""
	case "sign-ins":
		return http.MethodPost, "/auth/" + t.slug + "/password", "", fmt.Sprintf(`{"login":%q,"password":%q}`, benchmarkEmail(user%tenantAccounts), benchmarkPassword)
	case "reactions":
		return []string{http.MethodPut, http.MethodDelete}[n%2], messages + "/" + string(t.message) + "/reactions/tada", token, ""
	case "http-posts":
		return http.MethodPost, messages, token, `{"text":"the build has finished"}`
	case "downloads":
		return http.MethodGet, "/files/" + string(t.file) + "/content", token, ""
	default: // browsers download the ZIP file, and the CLI reads pages
		return http.MethodGet, "/admin/exports/" + t.export + []string{"/download", messages}[user%2], t.adminToken, ""
	}
}

// send makes one request, without retries, and discards the response.
func (t *tenant) send(ctx context.Context, web *http.Client, kind string, user, n int) error {
	method, path, token, body := t.request(kind, user, n)
	req, err := http.NewRequestWithContext(ctx, method, t.url+"/api/v1"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // the read reports any error
	if kind != "search" && res.StatusCode < http.StatusMultipleChoices {
		_, err = io.Copy(io.Discard, res.Body)
		return err
	}
	text, err := io.ReadAll(res.Body)
	switch {
	case res.StatusCode != http.StatusOK:
		return problem.New(problem.KindForStatus(res.StatusCode), "%s: %s: %s", kind, res.Status, bytes.TrimSpace(text))
	case bytes.Contains(text, []byte(`"degraded":true`)):
		return problem.New(problem.Unavailable, "the search was degraded")
	}
	return err
}

// outcomes counts the results of requests.
type outcomes struct {
	served, failed atomic.Int64
	example        atomic.Value // the text of the latest failure
}

func (o *outcomes) record(ctx context.Context, err error) {
	switch {
	case err == nil:
		o.served.Add(1)
	case ctx.Err() == nil:
		o.failed.Add(1)
		o.example.Store(err.Error())
	}
}

// refusalPause is how long a flooding client waits after a refusal, whatever Retry-After says.
const refusalPause = 250 * time.Millisecond

// flood sends requests of one kind from concurrent closed loops until ctx is done.
func (t *tenant) flood(ctx context.Context, kind string, loops int, into *outcomes) {
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: loops}}
	defer web.CloseIdleConnections()
	var all sync.WaitGroup
	for user := range loops {
		all.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				err := t.send(ctx, web, kind, user, n)
				if into.record(ctx, err); err != nil {
					_ = sleep.For(ctx, refusalPause) // the loop checks ctx
				}
			}
		})
	}
	all.Wait()
}

// browse sends one request of each kind per second until stop is closed, and waits for the last.
func (t *tenant) browse(ctx context.Context, stop <-chan struct{}, into *outcomes) {
	web := &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}
	defer web.CloseIdleConnections()
	var all sync.WaitGroup
	defer all.Wait()
	kinds := httpKinds()
	tick := time.NewTicker(time.Second / time.Duration(len(kinds)))
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-stop:
			return
		case <-tick.C:
		}
		kind, round := kinds[n%len(kinds)], n/len(kinds)
		user := round
		if kind == "exports" && round > 0 { // only the first downloads the whole workspace
			user = 1
		}
		all.Go(func() { into.record(ctx, t.send(ctx, web, kind, user, round/2)) })
	}
}

const (
	benchmarkPassword = "seven maples by the harbour"
	joinConcurrency   = 4
)

func benchmarkEmail(user int) string { return fmt.Sprintf("employee-%d@example.com", user) }

// createAccounts creates accounts with passwords through one reusable invitation.
func createAccounts(ctx context.Context, c *cluster.Cluster, workspace string, users int) error {
	token, err := c.AdminToken(ctx, workspace)
	if err != nil {
		return err
	}
	admin, err := c.ClientWithToken(token)
	if err != nil {
		return err
	}
	defer admin.Close()
	created, err := admin.CreateInvitations(ctx, chat.InvitationRequest{Reusable: true})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(joinConcurrency)
	for user := range users {
		g.Go(func() error {
			accept := chat.AcceptInvitation{Token: created.Invitations[0].Token, Email: benchmarkEmail(user), Password: benchmarkPassword}
			_, err := admin.AcceptInvitation(ctx, accept)
			return err
		})
	}
	return g.Wait()
}

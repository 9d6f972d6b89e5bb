//go:build e2e

package adoption_test

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/textproto"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

// planted holds what a bundle must not contain, by description.
type planted map[string]string

// value returns a new secret that has no recognizable format.
func (p planted) value(what string) string {
	p[what] = fmt.Sprintf("planted%dvalue", len(p))
	return p[what]
}

func (p planted) file(t *testing.T, what string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	testutil.Must(t, os.WriteFile(file, []byte(p.value(what)+"\n"), 0o600))
	return file
}

// addKeyFiles adds each line of the private keys, and each token, in a machine's data directory.
func (p planted) addKeyFiles(m fleetMachine) {
	m.t.Helper()
	isSecret, word := regexp.MustCompile(`key\.pem$|\.key$|token$`), regexp.MustCompile(`[\w+/]{24,}`)
	before := len(p)
	testutil.Must(m.t, fs.WalkDir(os.DirFS(m.DataDir), ".", func(path string, _ fs.DirEntry, _ error) error {
		if isSecret.MatchString(path) {
			content, _ := os.ReadFile(filepath.Join(m.DataDir, path)) // it may just have been replaced
			for i, w := range word.FindAllString(string(content), -1) {
				p[fmt.Sprintf("part %d of %s on %s", i, path, m.Name)] = w
			}
		}
		return nil
	}))
	if len(p) == before {
		m.t.Errorf("found no key on %s", m.Name)
	}
}

// startEchoHTTP starts a server that refuses every request with an error that repeats its URL and credentials.
func startEchoHTTP(t *testing.T) (addr string) {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		_, accessKey, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		echo := fmt.Sprintf("refused %s %.40s at %s", password, accessKey, r.URL.Path)
		if w.WriteHeader(http.StatusForbidden); accessKey != "" {
			fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>%s</Message></Error>", echo)
		} else {
			fmt.Fprintf(w, `{"error":{"type":"security_exception","reason":%q}}`, echo)
		}
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// startEchoSMTP starts a mail server that refuses every password with an error that repeats it.
func startEchoSMTP(t *testing.T) (addr string) {
	t.Helper()
	l := valueOf(new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	testutil.CloseAtEnd(t, l)
	converse := func(c *textproto.Conn) {
		defer func() { _ = c.Close() }()
		for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
			line, err := c.ReadLine()
			if err != nil {
				return
			}
			reply = "250-mail\r\n250 AUTH PLAIN"
			if encoded, ok := strings.CutPrefix(line, "AUTH PLAIN "); ok {
				login, _ := base64.StdEncoding.DecodeString(encoded)
				reply = "535 wrong login" + strings.ReplaceAll(string(login), "\x00", " ")
			}
		}
	}
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go converse(textproto.NewConn(c))
		}
	}()
	return l.Addr().String()
}

// plantSettings gives the first machine credentials for servers that refuse them.
func (p planted) plantSettings(m fleetMachine, web string) {
	t := m.t
	t.Helper()
	key := filepath.Join(t.TempDir(), "backup.key")
	recipient := regexp.MustCompile(`age1\w+`).FindString(m.Parley("backup", "keygen", key).Stdout)
	maps.Copy(m.Config, map[string]any{
		"url": m.URL(), "smtp": startEchoSMTP(t), "smtp_security": "none", "smtp_user": p.value("SMTP user"), "smtp_password_file": p.file(t, "SMTP password"),
		"alert_webhook": "http://ann:" + p.value("webhook's password") + "@" + web + "/" + p.value("webhook's path") + "?t=" + p.value("webhook's query"),
		"alert_email":   []string{p.value("alert address") + "@example.com"}, "alert_after": "1s",
		"trace_endpoint": "http://ann:" + p.value("collector's password") + "@" + web,
		"outbound_proxy": "http://" + p.value("proxy user") + "@" + web, "outbound_proxy_password_file": p.file(t, "proxy password"),
		"backup": map[string]any{"to": "s3://backups/parley", "recipients": []string{recipient}, "s3": map[string]any{
			"endpoint": "http://" + web, "access_key": p.value("S3 access key"), "secret_key_file": p.file(t, "S3 secret key"),
		}},
	})
}

// storesFile returns a stores file whose engines are all at one address.
func (p planted) storesFile(t *testing.T, addr string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "stores.yaml")
	text := fmt.Sprintf("cassandra: {hosts: [%[1]q], datacenter: dc1, username: parley, password_file: %[2]s}\n"+
		"kafka: {brokers: [%[1]q], username: parley, password_file: %[3]s}\n"+
		"redis: {addrs: [%[1]q], password_file: %[4]s}\npostgres: {url: 'postgres://parley@%[1]s/parley', password_file: %[5]s}\n"+
		"elasticsearch: {addresses: ['http://%[1]s'], username: parley, password_file: %[6]s}\nfiles: {dir: %[7]s}\n",
		addr, p.file(t, "Cassandra password"), p.file(t, "Kafka password"), p.file(t, "Redis password"), p.file(t, "Postgres password"),
		p.file(t, "Elasticsearch password"), t.TempDir())
	testutil.Must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// plantChat uses the workspace acme through an edge, with requests that succeed and requests that fail.
func (p planted) plantChat(s *installation, general chat.AdminChannel) {
	t, ctx := s.t, s.t.Context()
	t.Helper()
	var issued struct{ Token string }
	s.Decode(&issued, "workspace", "token", "acme", "--user", "ann", "--role", "admin")
	ann := valueOf(client.New(client.Config{URL: s.url, Token: issued.Token}))
	t.Cleanup(ann.Close)
	bot := valueOf(ann.CreateBot(ctx, chat.CreateBotRequest{Name: "robot"}))
	hook := valueOf(ann.CreateWebhook(ctx, chat.CreateWebhookRequest{ChannelID: general.ID}))
	link := valueOf(ann.Link(ctx, time.Hour)).Link
	_, session, err := ann.CreateSession(ctx, link, "laptop")
	testutil.Must(t, err)
	reset := valueOf(s.client("acme", "").CreatePasswordReset(ctx, valueOf(ann.Me(ctx)).ID, false)).Token
	maps.Copy(p, planted{
		"user token": issued.Token, "bot token": bot.Token, "app token": bot.AppToken, "incoming webhook": filepath.Base(hook.Path),
		"sign-in link": link, "session": session, "reset link": reset,
	})

	posted := valueOf(ann.Post(ctx, general.ID, chat.PostRequest{Text: p.value("message")}))
	valueOf(ann.Edit(ctx, general.ID, posted.MessageID, chat.EditRequest{Text: p.value("edit")}))
	valueOf(ann.Upload(ctx, p.value("file name")+".txt", strings.NewReader(p.value("file content")), 9, client.Transfer{}))
	valueOf(ann.Search(ctx, client.SearchQuery{Text: p.value("search query")}))
	private := valueOf(s.client("acme", "bob").CreateChannel(ctx, chat.CreateChannelRequest{Name: "private", Private: true}))
	testutil.Must(t, ann.RequestAdminAccess(ctx, private.ID, "because of "+p.value("reason for admin access")))

	messages := "/api/v1/channels/" + string(general.ID) + "/messages"
	for _, r := range []struct{ method, path, token, body string }{
		{http.MethodPost, messages, issued.Token, `{"text":"` + strings.Repeat(p.value("long message")+" ", 4000) + `"}`},
		{http.MethodPost, messages, issued.Token, `{"text":` + p.value("malformed message")},
		{http.MethodPost, messages, p.value("invalid token"), `{"text":"` + p.value("unauthenticated message") + `"}`},
		{http.MethodPost, messages, issued.Token + "x", `{}`},
		{http.MethodGet, "/api/v1/search?limit=x&q=" + p.value("invalid search"), issued.Token, ""},
		{http.MethodPost, "/api/v1/files?name=" + p.value("refused file name"), p["invalid token"], "content"},
		{http.MethodPost, hook.Path, "", `{"text":` + p.value("malformed webhook message")},
		{http.MethodPost, hook.Path + "x", "", `{"text":"` + p.value("refused webhook message") + `"}`},
		{http.MethodGet, "/connect?ticket=" + p.value("ticket"), "", ""},
	} {
		req := valueOf(http.NewRequestWithContext(ctx, r.method, s.url+r.path, strings.NewReader(r.body)))
		req.Header = http.Header{"Authorization": {"Bearer " + r.token}, "Content-Type": {"application/json"}}
		res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
		testutil.Must(t, err)
		if body := valueOf(io.ReadAll(res.Body)); res.Body.Close() != nil || res.StatusCode < http.StatusBadRequest {
			t.Errorf("%s %s did not fail: %s", r.method, r.path, body)
		}
	}
	if _, err := ann.SignInWithPassword(ctx, "acme", "ann", p.value("wrong password")); err == nil {
		t.Error("a wrong password was accepted")
	}
}

func TestDebugBundle_HasNoSecretsAndNoMessages(t *testing.T) {
	t.Parallel()
	f, p, web := newFleet(t), planted{}, startEchoHTTP(t)
	add := func(region string) fleetMachine {
		m := f.add(region)
		m.Command = append(m.Command, "--log", "debug")
		return m
	}
	a := add("main")
	p.plantSettings(a, web)
	a.start()
	p["setup link"] = regexp.MustCompile(`#setup=(\S+)`).FindStringSubmatch(a.Output())[1]
	general, _ := a.installation().createWorkspace("acme", "ann", "bob")

	cell, edge, down, replica := add(""), add(""), add(""), add("")
	a.Parley("cell", "create", "large", "--region", "main", "--stores", p.storesFile(t, web), "--replicas", "1")
	maps.Copy(p, planted{
		"join token in a file": a.token("--roles", "edge"), "join token in the arguments": a.token("--roles", "control,cell"),
		"join token in the environment": a.token("--roles", "edge"), "replica's join token": a.token("--cell", "large"),
		"operator token": strings.TrimSpace(a.Parley("token", "create", "admin", "--scope", "all").Stdout),
	})
	down.Config["join"], replica.Config["join"] = p["join token in a file"], p["replica's join token"]
	cell.Command = append(cell.Command, "--join", p["join token in the arguments"])
	edge.Command = slices.Concat([]string{
		"env", "PARLEY_JOIN=" + p["join token in the environment"], "AWS_SECRET_ACCESS_KEY=" + p.value("environment variable"),
		"OTEL_EXPORTER_OTLP_HEADERS=authorization=" + p.value("collector's header"),
	}, edge.Command)
	for _, m := range []fleetMachine{cell, edge, down} {
		m.start()
	}
	testutil.Must(t, replica.Launch()) // its engines do not work

	throughEdge := a.installation()
	throughEdge.url = edge.URL()
	p.plantChat(throughEdge, general)
	a.Fails("unknown or revoked", "status", "--token", p.value("wrong operator token"))
	testutil.Must(t, down.Kill())
	for _, echo := range []struct {
		fleetMachine
		what string
	}{{a, "SMTP password"}, {a, "webhook's path"}, {a, "S3 access key"}, {a, "reason for admin access"}, {replica, "Elasticsearch password"}} {
		workload.Until(t, "the log of "+echo.Name+" has the "+echo.what, func() bool { return strings.Contains(echo.Output(), p[echo.what]) })
	}
	workload.Until(t, "the replica has reported its engines' errors", func() bool {
		return strings.Contains(a.Run("status", "-o", "json").Stdout, "stores.postgres")
	})
	for _, m := range []fleetMachine{a, cell, edge, replica} {
		p.addKeyFiles(m)
	}

	b := takeBundle(t, a.Commands, 1, "--token", p["operator token"])
	b.hasMachines("main-1", "main-2", valueOf(edge.MachineName()), valueOf(replica.MachineName()))
	b.lacks("machines/" + valueOf(down.MachineName()))
	b.has("cluster/status.json", down.Machine.IP+":8410 is down", "stores.postgres")
	b.has("cluster/events.json", `"events"`)
	b.has("machines/main-1/log.jsonl", "failed to send an alert", `"level":"DEBUG"`, `"by":"admin"`)
	b.has("machines/"+valueOf(edge.MachineName())+"/log.jsonl", "authentication failed")
	b.has("machines/main-2/settings.json", `"backup.s3.endpoint": "http://`+web, `"smtp_user": "[redacted]"`)
	for what, secret := range p {
		if len(secret) < 12 {
			t.Fatalf("the %s is %q", what, secret)
		}
		for file, content := range b.files {
			for _, form := range []string{secret, hex.EncodeToString([]byte(secret)), base64.RawStdEncoding.EncodeToString([]byte(secret))} {
				if i := strings.Index(content, form); i >= 0 {
					t.Errorf("%s has the %s: %q", file, what, content[max(0, i-200):i+len(form)])
				}
			}
		}
	}
}

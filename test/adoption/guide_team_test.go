//go:build e2e

package adoption_test

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"parley/cell/feature/sso/ssotest"
	"parley/client"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
	"parley/test/internal/guide"
	"parley/test/workload"
)

const teamPassword = "nine lanterns above the quay"

// team is the installation of host-a-team.md, and its users.
type team struct {
	*slackFixture
	anonymous *client.Client
}

// signIn opens a sign-in link.
func (f team) signIn(link string) *client.Client {
	f.t.Helper()
	_, token, err := f.anonymous.CreateSession(f.t.Context(), link, "browser")
	testutil.Must(f.t, err)
	c := valueOf(client.New(client.Config{URL: f.url, Token: token}))
	f.t.Cleanup(c.Close)
	return c
}

// accept opens an invitation link and chooses a password.
func (f team) accept(link, email string) *client.Client {
	f.t.Helper()
	_, token, _ := strings.Cut(link, "#invite=")
	return f.signIn(valueOf(f.anonymous.AcceptInvitation(f.t.Context(), chat.AcceptInvitation{Token: token, Email: email, Password: teamPassword})).Link)
}

// acceptWithSSO opens an invitation link and signs in at the identity provider.
func (f team) acceptWithSSO(provider *ssotest.Provider, link, email string) *client.Client {
	f.t.Helper()
	_, token, _ := strings.Cut(link, "#invite=")
	flow := valueOf(f.anonymous.StartSSO(f.t.Context(), "acme"))
	return f.signIn(valueOf(f.anonymous.FinishSSO(f.t.Context(), "acme", chat.SSOFinishRequest{
		Flow: flow.Flow, Callback: provider.Authorize(flow.URL, ssotest.User("1", email), nil), Invitation: token,
	})).Link)
}

// requireAlert sends an alert through Alertmanager to a webhook.
func (f team) requireAlert(webhook string) {
	t, dir, addr := f.t, f.t.TempDir(), testutil.FreeAddr(f.t)
	t.Helper()
	config := filepath.Join(dir, "alertmanager.yml")
	testutil.Must(t, os.WriteFile(config, fmt.Appendf(nil, "route: {receiver: chat, group_by: [alertname], group_wait: 0s}\nreceivers: [{name: chat, slack_configs: [{api_url: %q}]}]", webhook), 0o600))
	clustertest.Start(t, exec.Command(enginePath(t, "alertmanager"), "--config.file", config, "--storage.path", dir, "--web.listen-address", addr, "--cluster.listen-address="))
	workload.Until(t, "Alertmanager accepts the alert", func() bool {
		res, err := (&http.Client{Timeout: workload.Timeout}).Post("http://"+addr+"/api/v2/alerts", "application/json", strings.NewReader(`[{"labels":{"alertname":"DiskFull"}}]`))
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
	workload.Until(t, "ann sees the alert", func() bool { return f.find(f.general, "DiskFull") != nil })
}

// requireBotReply starts a Bolt bot with the settings that `parley bot create` has printed, and mentions it.
func (f team) requireBotReply(printed string, user *client.Client) {
	t := f.t
	t.Helper()
	bolt := exec.Command(filepath.Join(enginePath(t, "slack-clients"), "python/bin/python"), "testdata/socket/bot.py")
	bolt.Env = []string{
		"SLACK_API_URL=" + printedText(t, printed, `http://\S+/api/`), "SLACK_BOT_TOKEN=" + printedText(t, printed, `xoxb-\S+`), "SLACK_APP_TOKEN=" + printedText(t, printed, `xapp-\S+`),
	}
	clustertest.Start(t, bolt).AwaitOutput("connected\n")
	asked := valueOf(user.Post(t.Context(), f.general, chat.PostRequest{Text: "@deploybot are you there?"}))
	workload.Until(t, "the bot answers", func() bool {
		return len(valueOf(user.Replies(t.Context(), f.general, asked.MessageID, "", 1)).Messages) == 1
	})
}

// printedText returns the first match of a pattern in a command's output.
func printedText(t *testing.T, output, pattern string) string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindString(output)
	if found == "" {
		t.Fatalf("nothing matches %s in:\n%s", pattern, output)
	}
	return found
}

func TestGuide_HostATeam(t *testing.T) {
	t.Parallel()
	s, provider := newInstallation(t), ssotest.Start(t)
	f := team{&slackFixture{installation: s}, valueOf(client.New(client.Config{URL: s.url}))}
	defer f.anonymous.Close()
	sh := guide.NewShell(t).With("127.0.0.1:8080", strings.TrimPrefix(s.url, "http://"), "https://id.example.com", provider.URL)
	var invitations []string
	var publicKey string
	guide.Follow(t, "../../docs/guides/host-a-team.md", []guide.Step{
		{Block: "make build", Run: func(block string) { simulateClone(t, sh); sh.Run(block) }},
		{Block: "apt install", Elsewhere: "it changes the system as root; make check-package installs the .deb"},
		{Block: "tar -C /", Elsewhere: "it changes the system as root; make test-install unpacks the .tar.gz and runs its parley serve"},
		{Block: "parley serve", Run: func(block string) {
			s.serveFrom(sh, block)
			owner := f.accept(s.callSetup(&http.Client{}, "", s.setupLink, "Acme").InvitationURL, "olga@example.com")
			f.general = valueOf(owner.Channels(t.Context(), "", 1)).Channels[0].ID
		}},
		{Block: "systemctl enable", Elsewhere: "it needs systemd and a public DNS name; make test-package starts the service, and TestServe_ACMERenewal gets a certificate"},
		{Block: "parley invite create", Run: func(block string) {
			if invitations = regexp.MustCompile(`\S+#invite=\S+`).FindAllString(sh.Run(block, "acme"), -1); len(invitations) != 2 {
				t.Fatalf("got the invitations %q, want two", invitations)
			}
			f.accept(invitations[0], "")
			f.ann = f.signIn(valueOf(f.anonymous.SignInWithPassword(t.Context(), "acme", "Ann@Example.com", teamPassword)).Link)
		}},
		{Block: "parley sso set", Run: func(block string) {
			sh.Save("parley/secret.txt", ssotest.ClientSecret)
			commands := guide.Commands(block)
			sh.Run(commands[0])
			f.requireAlert(printedText(t, sh.Run(commands[1]), `http://\S+`))
			f.requireBotReply(sh.Run(strings.Join(commands[2:], "\n")), f.acceptWithSSO(provider, invitations[1], "bob@example.com"))
		}},
		{Block: "parley backup keygen", Run: func(block string) { publicKey = printedText(t, sh.Run(block), `age1\w+`) }},
		{Block: "--backup-to", Run: func(block string) {
			s.Stop()
			s.serveFrom(sh.With("PUBLIC_KEY", publicKey), block)
		}},
		{Block: "parley backup verify", Slow: true, Run: func(block string) {
			ok := regexp.MustCompile(`(?m)^acme .* ok\b`)
			workload.Until(t, "the status is ok", func() bool { return ok.MatchString(sh.Try(guide.Commands(block)[0]).Stdout) })
			sh.Run(block)
		}},
		{Block: "parley export slack", Run: func(block string) {
			sh.Run(block)
			export := valueOf(zip.OpenReader(filepath.Join(sh.Dir, "parley/acme.zip")))
			defer func() { _ = export.Close() }()
			days := valueOf(fs.Glob(export, "general/*.json"))
			if users := string(valueOf(fs.ReadFile(export, "users.json"))); len(days) == 0 || !strings.Contains(users, "deploybot") {
				t.Errorf("the export has the days %q and the users %s", days, users)
			}
		}},
		{Block: "systemctl stop", Elsewhere: "it needs systemd; make test-package upgrades the service, and TestServe_RestoresFromACopy starts from a copy"},
		{Block: "--plain-http", Run: func(block string) {
			s.Stop()
			s.serveFrom(sh.With("parley-data", "behind-a-proxy"), block)
			if status, _, body := fetch(t, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, s.url+"/healthz"); status != http.StatusOK {
				t.Errorf("healthz over plain HTTP: %d %s", status, body)
			}
		}},
		{Block: "tar -tzf", Elsewhere: "it changes the system as root; TestHostATeam_CopiesAndRestoresTheData in test/docs runs it"},
	})
}

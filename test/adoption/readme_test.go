//go:build e2e

package adoption_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"parley/cell/sso/ssotest"
	"parley/client"
	"parley/internal/testcluster/clustertest"
	"parley/internal/testutil"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

// readmeCommand returns the arguments of the README's command that starts with prefix.
func readmeCommand(t *testing.T, prefix string, replacements ...string) []string {
	t.Helper()
	found := regexp.MustCompile(`(?m)^parley (` + prefix + `[^#\n]*)`).FindSubmatch(valueOf(os.ReadFile("../../README.md")))
	if found == nil {
		t.Fatalf("the README has no command `parley %s`", prefix)
	}
	return strings.Fields(strings.NewReplacer(replacements...).Replace(string(found[1])))
}

// TestREADME follows the README from an empty directory to an export.
func TestREADME(t *testing.T) {
	t.Parallel()
	alertmanager, sdks, dir, ctx := enginePath(t, "alertmanager"), enginePath(t, "slack-clients"), t.TempDir(), t.Context()
	s, provider := startServe(t), ssotest.Start(t)
	anonymous := valueOf(client.New(client.Config{URL: s.url}))
	defer anonymous.Close()
	signIn := func(link string) *client.Client {
		_, token, err := anonymous.CreateSession(ctx, link, "browser")
		orFail(t)(nil, err)
		c := valueOf(client.New(client.Config{URL: s.url, Token: token}))
		t.Cleanup(c.Close)
		return c
	}
	tokenOf := func(url string) string { return url[strings.Index(url, "=")+1:] }
	const password = "nine lanterns above the quay"

	setup := s.callSetup(&http.Client{}, "", s.setupLink, "Acme")
	owner := signIn(valueOf(anonymous.AcceptInvitation(ctx, chat.AcceptInvitation{Token: tokenOf(setup.InvitationURL), Email: "olga@example.com", Password: password})).Link)

	var invited chat.CreatedInvitations
	s.Decode(&invited, readmeCommand(t, "invite create")...)
	secret := filepath.Join(dir, "secret.txt")
	orFail(t)(nil, os.WriteFile(secret, []byte(ssotest.ClientSecret+"\n"), 0o600))
	s.Parley(readmeCommand(t, "sso set", "https://id.example.com", provider.URL, "secret.txt", secret)...)
	valueOf(anonymous.AcceptInvitation(ctx, chat.AcceptInvitation{Token: tokenOf(invited.Invitations[0].URL), Password: password}))
	ann := signIn(valueOf(anonymous.SignInWithPassword(ctx, "acme", "Ann@Example.com", password)).Link)
	flow := valueOf(anonymous.StartSSO(ctx, "acme"))
	bob := signIn(valueOf(anonymous.FinishSSO(ctx, "acme", chat.SSOFinishRequest{
		Flow: flow.Flow, Callback: provider.Authorize(flow.URL, ssotest.User("1", "bob@example.com"), nil), Invitation: tokenOf(invited.Invitations[1].URL),
	})).Link)
	f := &slackFixture{installation: s, ann: ann, general: valueOf(owner.Channels(ctx, "", 1)).Channels[0].ID}

	s.Decode(&f.hook, readmeCommand(t, "webhook create")...)
	s.Decode(&f.bot, readmeCommand(t, "bot create")...)
	config, addr := filepath.Join(dir, "alertmanager.yml"), testutil.FreeAddr(t)
	orFail(t)(nil, os.WriteFile(config, fmt.Appendf(nil, "route: {receiver: chat, group_by: [alertname], group_wait: 0s}\nreceivers: [{name: chat, slack_configs: [{api_url: %q}]}]", f.hook.URL), 0o600))
	clustertest.Start(t, exec.Command(alertmanager, "--config.file", config, "--storage.path", dir, "--web.listen-address", addr, "--cluster.listen-address="))
	workload.Until(t, "Alertmanager accepts the alert", func() bool {
		res, err := (&http.Client{Timeout: workload.Timeout}).Post("http://"+addr+"/api/v2/alerts", "application/json", strings.NewReader(`[{"labels":{"alertname":"DiskFull"}}]`))
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
	workload.Until(t, "ann sees the alert", func() bool { return f.find(f.general, "DiskFull") != nil })

	bolt := exec.Command(filepath.Join(sdks, "python/bin/python"), "testdata/socket/bot.py")
	bolt.Env = []string{"SLACK_API_URL=" + f.bot.APIURL, "SLACK_BOT_TOKEN=" + f.bot.Token, "SLACK_APP_TOKEN=" + f.bot.AppToken}
	clustertest.Start(t, bolt).AwaitOutput("connected\n")
	asked := valueOf(bob.Post(ctx, f.general, chat.PostRequest{Text: "@deploybot are you there?"}))
	workload.Until(t, "the bot answers bob", func() bool {
		return len(valueOf(bob.Replies(ctx, f.general, asked.MessageID, "", 1)).Messages) == 1
	})

	var totals map[string]int
	s.Decode(&totals, readmeCommand(t, "export slack", "acme.zip", filepath.Join(dir, "acme.zip"))...)
	if totals["users"] != 5 || totals["messages"] < 3 {
		t.Errorf("the export has %v, want 3 users, 2 bots and their messages", totals)
	}
}

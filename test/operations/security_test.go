//go:build e2e

package operations_test

import (
	"archive/zip"
	"bytes"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/app/cli"
	"parley/app/cli/cmdutil"
	"parley/internal/testkit/testcluster"
)

// documentedCommands returns the commands that security.md lists for a scope, with command groups
// expanded.
func documentedCommands(t *testing.T, scope string) (out []string) {
	t.Helper()
	row := regexp.MustCompile("(?m)^\\| `" + scope + "` \\|[^|]*\\|(.*)$").FindStringSubmatch(manualPage(t, "security.md"))[1]
	for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row, -1) {
		cmd, rest, err := cli.Commands().Find(strings.Fields(m[1]))
		if err != nil || len(rest) > 0 {
			t.Fatalf("security.md lists the unknown command %q", m[1])
		}
		if !cmd.HasSubCommands() {
			out = append(out, m[1])
		}
		for _, sub := range cmd.Commands() {
			out = append(out, m[1]+" "+sub.Name())
		}
	}
	return out
}

// scopedOperator runs commands with a token that has a single scope.
type scopedOperator struct {
	c      *cluster
	token  string
	unused []string // documented commands that have not run yet
}

// withScope calls use with a new token, and checks that it ran every command of the scope.
func (c *cluster) withScope(scope string, use func(*scopedOperator)) {
	c.t.Helper()
	o := &scopedOperator{c, strings.TrimSpace(c.Parley("token", "create", "only-"+scope, "--scope", scope).Stdout), documentedCommands(c.t, scope)}
	use(o)
	if len(o.unused) > 0 {
		c.t.Errorf("security.md lists commands for scope %s that the test did not run: %q", scope, o.unused)
	}
}

// can runs command lines that must succeed, and returns the output of the last one.
func (o *scopedOperator) can(lines ...string) (stdout string) {
	o.c.t.Helper()
	for _, line := range lines {
		o.unused = slices.DeleteFunc(o.unused, func(command string) bool { return strings.HasPrefix(line+" ", command+" ") })
		r := o.c.Run(append(strings.Fields(line), "--token", o.token)...)
		if r.Code == cmdutil.ExitConflict || r.Code == cmdutil.ExitUnavailable || line == "status" && r.Code != 0 { // the cluster may still be finishing the previous command
			o.c.t.Logf("retrying parley %s: %s", line, r.Stderr)
			r = o.c.Eventually(append(strings.Fields(line), "--token", o.token)...)
		}
		if stdout = r.Stdout; r.Code != 0 {
			o.c.t.Fatalf("parley %s: %s", line, r.Output())
		}
	}
	return stdout
}

func (o *scopedOperator) cannot(lines ...string) {
	o.c.t.Helper()
	for _, line := range lines {
		o.c.Fails("lacks the required scope", append(strings.Fields(line), "--token", o.token)...)
	}
}

// move starts a move of acme and returns its number.
func (o *scopedOperator) move(flags string) string {
	o.c.t.Helper()
	out := o.can("workspace move acme --detach -o json " + flags)
	number := regexp.MustCompile(`"(?:number|id)": *"?(\d+)`).FindStringSubmatch(out)
	if number == nil {
		o.c.t.Fatalf("no move number in %s", out)
	}
	return number[1]
}

// beginUpload creates an upload without sending its content, and returns its ID.
func (c *cluster) beginUpload(token string) string {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, c.URLs(testcluster.Edge)[0]+"/api/v1/uploads", nil)
	c.must(err)
	req.Header = http.Header{"Authorization": {"Bearer " + token}, "Tus-Resumable": {"1.0.0"}, "Upload-Length": {"10"}, "Upload-Metadata": {"filename YS50eHQ="}}
	res, err := (&http.Client{Timeout: time.Minute}).Do(req)
	c.must(err)
	c.must(res.Body.Close())
	if res.StatusCode != http.StatusCreated {
		c.t.Fatalf("creating an upload returned %s", res.Status)
	}
	return path.Base(res.Header.Get("Location"))
}

const mattermostExport = `{"type":"version","version":1}
{"type":"team","team":{"name":"yard","display_name":"Yard","type":"O"}}
{"type":"channel","channel":{"team":"yard","name":"dock","display_name":"Dock","type":"O"}}
{"type":"user","user":{"username":"ole","email":"ole@example.com","teams":[{"name":"yard","channels":[{"name":"dock"}]}]}}
{"type":"post","post":{"team":"yard","channel":"dock","user":"ole","message":"hello","create_at":1767225600000}}
`

// TestScopes runs every command that security.md lists for a scope with a token that has only that
// scope.
func TestScopes(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.addNodes(shape{cells: 2, edges: 2})
	c.Node("eu-edge-2").Config["zone"] = "b"
	c.startNodes()
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	writeSlackExport(c, "export.zip")
	c.must(os.WriteFile(c.path("export.jsonl"), []byte(mattermostExport), 0o600))
	spareEtcd := c.AddEtcd(region, "etcd-ap-1")
	c.must(c.Remove(spareEtcd)) // it belongs to another region
	spareEtcd.Config["initial-cluster"] = testcluster.InitialCluster(spareEtcd)
	c.start(spareEtcd)

	c.withScope("issue", func(o *scopedOperator) {
		for _, line := range []string{
			"user create ann --channel general", "user list", "user link ann", "user email ann --set ann@example.com", "search hello --user ann",
			"user reset-password ann", "user reset-second-factor ann", "sign-in-policy show", "sign-in-policy set --require-sso=false",
			"invite create bea@example.com", "invite all --dry-run", "invite list", "invite resend bea@example.com", "invite revoke bea@example.com",
			"user role ann admin", "workspace audit", "export slack acme.zip", "webhook create --channel general", "webhook list",
			"bot create deploybot", "bot list", "bot scopes deploybot --set chat:write,commands", "bot rotate deploybot", "bot command list", "bot revoke deploybot",
			"channel create plans --member ann", "channel list", "channel delete plans --yes",
			"permissions show", "permissions set --invite admins", "retention set 365d --yes", "retention show", "upload list", "cell search rebuild", "seed --users 2 --channels 1 --members-per-channel 2",
			"import slack export.zip", "import check export.zip", "import list", "import drop imported --yes",
			"import mattermost export.jsonl", "export personal ann.zip --user ann", "user erase kim --dry-run",
		} {
			o.can(line + " --workspace acme")
		}
		hook := regexp.MustCompile(`"id": *"(\w+)"`).FindStringSubmatch(o.can("webhook list --workspace acme -o json"))[1]
		hook = regexp.MustCompile(`"id": *"(\w+)"`).FindStringSubmatch(o.can("webhook rotate " + hook + " --workspace acme -o json"))[1]
		o.can("webhook revoke "+hook+" --workspace acme", "workspace token acme --role admin")
		o.can("upload cancel " + c.beginUpload(strings.TrimSpace(o.can("workspace token acme --user ann"))) + " --workspace acme")
		o.can("workspace review acme", "workspace unlock acme")
		o.can("user deactivate ann --workspace acme", "user restore ann --workspace acme", "user sign-out ann --workspace acme")
		o.cannot("workspace list", "audit", "cell cordon eu-1")
	})
	var last string
	c.withScope("move", func(o *scopedOperator) {
		o.can("cell cordon eu-2", "cell uncordon eu-2", "rebalance", "policy set --headroom 0.1", "workspace move acme --to eu-2 --dry-run")
		n := o.move("--to eu-2 --precopy 1h")
		o.can("migration pause "+n, "migration resume "+n, "migration throttle "+n+" 50MB", "migration cancel "+n)
		n = o.move("--to eu-2 --precopy 1h")
		o.can("migration switch "+n, "migration watch "+n, "migration reverse "+n)
		last = o.move("--to eu-2")
		o.can("migration watch "+last, "migration finalize "+last)
		o.can("cell drain eu-2 --dry-run", "cell drain eu-2", "cell undrain eu-2 --keep", "region undrain eu")
		o.can("zone drain b", "zone undrain b", "edge drain eu-edge-2", "edge undrain eu-edge-2")
		c.Parley("region", "create", "ap", "--etcd", spareEtcd.Addr(testcluster.EtcdClientPort))
		c.Parley("cell", "create", "ap-1", "--region", "ap")
		o.can("region drain ap", "region undrain ap", "cell failover ap-1", "region failover ap")
		c.Parley("workspace", "create", "--slug", "spare", "--region", region, "--standby", "auto")
		o.can("workspace failover spare")
		o.cannot("workspace failover spare --force --yes", "workspace discard-copy spare --cell eu-1 --yes")
		o.cannot("cell delete ap-1", "workspace token acme --role admin", "audit", "token list", "console")
	})
	c.withScope("place", func(o *scopedOperator) {
		o.can("cell update ap-1 --max-workspaces 5 --protected=false", "cell cordon ap-1", "cell uncordon ap-1", "cell delete ap-1", "region delete ap")
		o.can("region create ap --etcd "+spareEtcd.Addr(testcluster.EtcdClientPort), "region update ap --etcd "+spareEtcd.Addr(testcluster.EtcdClientPort))
		learner := "https://" + c.subnet + ".200:2380" // never started
		o.can("region etcd add-member ap etcd-ap-2 --no-wait --peer-url "+learner, "region etcd remove-member ap "+learner, "region etcd promote ap etcd-ap-1", "region delete ap")
		o.can("workspace create --slug initech --region eu", "workspace update initech --name Initech", "workspace delete initech --yes")
		o.unused = slices.DeleteFunc(o.unused, func(command string) bool { return command == "workspace discard-copy" })
		c.Fails("has no retained copy", "workspace", "discard-copy", "spare", "--cell", "eu-1", "--yes", "--token", o.token) // the scope check comes first
		o.can("cell create eu-3 --region eu", "cell delete eu-3")
		o.cannot("workspace move acme --to eu-2", "workspace token acme --role admin", "audit", "key list")
	})
	c.withScope("read", func(o *scopedOperator) {
		o.can("status", "backup status", "region list", "region show eu", "region etcd list eu", "cell list", "cell show eu-1", "cell top eu-1", "cell why eu-1", "workspace list", "workspace show acme", "workspace why acme")
		o.can("migration list", "migration show "+last, "migration watch "+last, "policy show", "raft list-peers", "token list", "key list", "audit", "console")
		o.cannot("cell cordon eu-1", "user list --workspace acme", "token create more", "raft snapshot save control.snap")
		c.Parley("backup", "keygen", "backup.key")
		o.cannot("backup create --workspace acme --to backups --key backup.key")
	})
	users.Verify()
}

// writeSlackExport writes an export with one message in the channel "imported".
func writeSlackExport(c *cluster, name string) {
	c.t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for file, text := range map[string]string{
		"users.json":               `[{"id":"U1","name":"kim","team_id":"T1"}]`,
		"channels.json":            `[{"id":"C1","name":"imported","members":["U1"]}]`,
		"imported/2026-01-01.json": `[{"type":"message","user":"U1","text":"hello","ts":"1767225600.000100"}]`,
	} {
		w, err := z.Create(file)
		c.must(err)
		_, err = w.Write([]byte(text))
		c.must(err)
	}
	c.must(z.Close())
	c.must(os.WriteFile(c.path(name), b.Bytes(), 0o600))
}

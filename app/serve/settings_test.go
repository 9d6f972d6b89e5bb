package serve

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"parley/app/serve/internal/shared"
	"parley/internal/testkit/testutil"
)

// settingsCluster starts machines with flags, and publishes their edits as a running machine does.
type settingsCluster struct {
	t       *testing.T
	dir     string
	current shared.Settings
}

func (k *settingsCluster) start(machine, flags string) Config {
	k.t.Helper()
	c := configFrom(k.t, "", "--data "+filepath.Join(k.dir, machine)+" "+flags)
	var stored storedSettings
	testutil.Must(k.t, os.MkdirAll(c.Data, 0o700))
	testutil.Must(k.t, c.readJSON(settingsFile, &stored))
	given := c.sharedSettings(stored.Given)
	k.current = stored.mergeInto(k.current, given)
	testutil.Must(k.t, c.writeJSON(settingsFile, storedSettings{k.current, given}))
	r, err := c.resolveSettings()
	testutil.Must(k.t, err)
	c.removeUnusedFiles(r.cluster)
	_, err = c.writeSharedFiles(r.cluster, r.given)
	testutil.Must(k.t, err)
	return r.config
}

func TestSettings_TheLatestEditOnAnyMachineApplies(t *testing.T) {
	k := &settingsCluster{t: t, dir: t.TempDir()}
	const url = "--url https://chat.example.com "
	for _, step := range []struct{ machine, flags, smtp, why string }{
		{"a", url + "--smtp one:25 --listen :1", "one:25", "the first machine sets it"},
		{"b", "", "one:25", "the second follows"},
		{"b", "--smtp two:25", "two:25", "any machine can change it"},
		{"a", url + "--smtp one:25", "two:25", "an unchanged configuration is no edit"},
		{"a", url, "two:25", "deleting an outdated value changes nothing"},
		{"b", "", "", "deleting the current value restores the default"},
		{"a", url + "--smtp three:25", "three:25", "it can be set again"},
		{"a", "", "three:25", "a start without the URL deletes nothing"},
	} {
		got := k.start(step.machine, step.flags)
		if got.SMTP != step.smtp || got.URL != "https://chat.example.com" || step.machine == "b" && got.Listen != "" {
			t.Fatalf("%s: got smtp %q, url %q and listen %q", step.why, got.SMTP, got.URL, got.Listen)
		}
	}
}

func TestSettings_FilesReachOtherMachines(t *testing.T) {
	k := &settingsCluster{t: t, dir: t.TempDir()}
	file, flags := filepath.Join(k.dir, "password"), "--url https://chat.example.com --smtp one:25"
	var copied string
	for _, password := range []string{"first", "rotated"} {
		testutil.Must(t, os.WriteFile(file, []byte(password), 0o600))
		if got := k.start("a", flags+" --smtp-password-file "+file).SMTPPasswordFile; got != file {
			t.Errorf("the first machine reads %s instead of its own file", got)
		}
		copied = k.start("b", "").SMTPPasswordFile
		if got, err := os.ReadFile(copied); copied == file || string(got) != password {
			t.Errorf("the second machine reads %q from %s: %v", got, copied, err)
		}
	}
	k.start("a", flags)
	k.start("b", "")
	if _, err := os.Stat(copied); err == nil || len(k.current.Files) > 0 {
		t.Error("the password outlives its setting")
	}
}

// A new setting must be shared or kept per machine on purpose.
func TestSettings_OwnKeys(t *testing.T) {
	var own []string
	for key := range shared.Fields(&Config{}) {
		if !isShared(key) {
			own = append(own, key)
		}
	}
	slices.Sort(own)
	if want := []string{
		"accept_old_copy", "admin", "advertise", "allow_faults",
		"cache_bytes", "cell", "cluster_port", "data", "files.dir", "files.reserve_bytes", "http_listen", "internal_cert_lifetime",
		"join", "listen", "machine_url", "metrics_listen",
		"notifications.email.folder", "outbound_proxy", "outbound_proxy_bypass", "outbound_proxy_password_file", "outbound_proxy_resolves", "previous_url", "region", "roles",
		"secrets.key_file", "secrets.reset", "trace_endpoint", "witness", "zone",
	}; !slices.Equal(own, want) {
		t.Errorf("got %q", own)
	}
}

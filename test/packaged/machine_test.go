//go:build e2e

package packaged_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/internal/cloudinit"
)

const unit = "parley-serve"

// machine is a Debian system with its own systemd and file system, in a network namespace. Its
// Commands run parley there as root.
type machine struct {
	clustertest.Commands
	t        *testing.T
	link     *testcluster.Machine
	region   string
	pid      string // of its systemd
	powerOff func()
}

// boot starts a machine without Parley.
func (c *cluster) boot(link *testcluster.Machine, region string) *machine {
	t := c.t
	t.Helper()
	m, dir, cgroup := &machine{t: t, link: link, region: region}, t.TempDir(), newCgroup(t)
	m.Commands = clustertest.NewCommands(t, func() testcluster.CLI { return m.program("parley") })
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context())) // the cleanup reads the journal
	ended := make(chan struct{})
	var failure error
	go func() {
		defer close(ended)
		_, failure = testcluster.CLI{Binary: "bash", Machine: link, Timeout: 10 * testcluster.Timeout}.Run(ctx, "boot.sh", dir, cgroup, c.shared)
	}()
	m.powerOff = func() { cancel(); <-ended }
	t.Cleanup(func() {
		if t.Failed() && ctx.Err() == nil {
			r, _ := m.program("journalctl").Run(ctx, "--unit", unit, "--lines", "60", "--output", "cat")
			t.Logf("journal of %s:\n%s", link.IP, r.Output())
		}
		m.powerOff()
	})
	testutil.Eventually(t, "systemd has booted", func() bool {
		select {
		case <-ended:
			t.Fatalf("cannot boot a machine: %v", failure)
		default:
		}
		m.pid = systemdOf(dir)
		_, err := m.program("systemctl").Run(ctx, "is-active", "basic.target")
		return err == nil
	})
	// `make check-package` may have left an installation in bin/debian.
	m.shell("dpkg --purge parley")
	return m
}

// systemdOf returns the ID of the systemd process that boot.sh has started, or "" if there is none yet.
func systemdOf(dir string) string {
	read := func(path ...string) string {
		text, _ := os.ReadFile(filepath.Join(path...)) // the caller retries
		return strings.TrimSpace(string(text))
	}
	parent := read(dir, "pid")
	if pid := read("/proc", parent, "task", parent, "children"); pid != "" && read("/proc", pid, "comm") == "systemd" {
		return pid
	}
	return ""
}

// newCgroup creates a cgroup below the test's own, and removes it when the test ends.
func newCgroup(t *testing.T) string {
	t.Helper()
	const script = `mktemp --directory "$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)$(sed -n 's/^0:://p' /proc/self/cgroup)/parley-test-XXXXXX"`
	out, err := exec.Command("sh", "-c", "findmnt --types cgroup2 >/dev/null && "+script).CombinedOutput()
	if err != nil {
		t.Fatalf("cannot create a cgroup for systemd; run as root, with cgroup2 mounted writable: %v: %s", err, out)
	}
	cgroup := strings.TrimSpace(string(out))
	testutil.Must(t, os.Chmod(cgroup, 0o755))
	t.Cleanup(func() {
		testutil.Retry(t, func() error { // until its processes have ended
			var dirs []string
			err := filepath.WalkDir(cgroup, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.IsDir() {
					dirs = append(dirs, path)
				}
				return err
			})
			for _, dir := range slices.Backward(dirs) {
				err = syscall.Rmdir(dir)
			}
			return err
		})
	})
	return cgroup
}

// program returns the command line of a program on the machine. nsenter fails if pid is empty.
func (m *machine) program(name string) testcluster.CLI {
	return testcluster.CLI{Binary: "nsenter", Flags: []string{
		"--target", m.pid, "--mount", "--pid", "--net", "--ipc", "--uts", "--cgroup", "--root", "--wd", "/usr/bin/env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", name,
	}}
}

// shell runs a script that must succeed, and returns its output.
func (m *machine) shell(script string, args ...string) string {
	m.t.Helper()
	r, err := m.program("sh").Run(m.t.Context(), append([]string{"-ec", script, "sh"}, args...)...)
	if err != nil {
		m.t.Fatalf("on %s: %v\n%s", m.link.IP, err, r.Stdout)
	}
	return strings.TrimSpace(r.Stdout)
}

// packageFile returns the path of a package below bin/test-package, which a machine has in /mnt.
func packageFile(version string) string {
	return fmt.Sprintf("%s/parley_%[1]s_%s.deb", version, runtime.GOARCH)
}

func packageURL(version string) string { return "file:///mnt/" + packageFile(version) }

func packageChecksum(t *testing.T, version string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("../../bin/test-package", packageFile(version)))
	testutil.Must(t, err)
	return fmt.Sprintf("%x", sha256.Sum256(content))
}

func (m *machine) install(version string) (output string) {
	m.t.Helper()
	return m.shell(`dpkg --install "/mnt/$1"`, packageFile(version))
}

// configure installs an example as the service's configuration, and sets its address and region.
func (m *machine) configure(example string) {
	m.t.Helper()
	m.shell(`sed "s,^url: .*,url: http://chat.example.com,; s/^# advertise: .*/advertise: $2/; s/^# region: .*/region: $3/" "/usr/share/doc/parley/examples/$1" >/etc/parley/serve.yaml`,
		example, m.link.IP, m.region)
	m.shell(`{ echo 'plain_http: true'; echo 'listen: ":80"'; } >>/etc/parley/serve.yaml`)
}

// startJoin follows the instructions in serve-join.yaml.
func (m *machine) startJoin(token string) {
	m.t.Helper()
	m.configure("serve-join.yaml")
	m.shell(`echo "$1" | install -o parley -m 0400 /dev/stdin /etc/parley/join-token; systemctl enable --now --no-block parley-serve`, token)
}

// runCloudInit renders the template of the Terraform example, and applies it as cloud-init does.
func (m *machine) runCloudInit(version, token string) {
	m.t.Helper()
	template, err := filepath.Abs("../../terraform/examples/cloud-init/cloud-init.yaml.tftpl")
	testutil.Must(m.t, err)
	console := exec.Command("terraform", "console")
	console.Dir, console.Env = m.t.TempDir(), append(os.Environ(), "CHECKPOINT_DISABLE=1")
	console.Stdin = strings.NewReader(fmt.Sprintf(
		`base64encode(templatefile(%q, {package_url = %q, package_sha256 = %q, token = %q, region = %q, advertise = null, witness = false}))`,
		template, packageURL(version), packageChecksum(m.t, version), token, m.region))
	var diagnostics strings.Builder
	console.Stderr = &diagnostics
	out, err := console.Output()
	if err != nil {
		m.t.Fatalf("terraform console: %v\n%s", err, &diagnostics)
	}
	userData, err := base64.StdEncoding.DecodeString(strings.Trim(string(out), "\"\n"))
	testutil.Must(m.t, err)
	m.shell(`sh -c "$1"`, m.writeUserData(string(userData)))
	if got := m.shell("stat --format '%U %a' /etc/parley/join-token"); got != "parley 400" {
		m.t.Errorf("the token's owner and mode are %s; only the service may read it", got)
	}
}

// writeUserData writes the files of cloud-init user data, and returns its script.
func (m *machine) writeUserData(userData string) string {
	m.t.Helper()
	config := cloudinit.Parse(m.t, userData)
	config.WriteFiles(m.t, "/proc/"+m.pid+"/root")
	return config.Script()
}

func (m *machine) property(name string) string {
	m.t.Helper()
	return m.shell(`systemctl show --value --property "$1" parley-serve`, name)
}

// awaitLog waits until the journal of the service contains text.
func (m *machine) awaitLog(text string) {
	m.t.Helper()
	m.await("the journal contains "+text, `journalctl --unit parley-serve --output cat | grep --quiet --fixed-strings "$1"`, text)
}

// await repeats a script on the machine until it succeeds.
func (m *machine) await(what, script string, args ...string) {
	m.t.Helper()
	if _, err := m.program("sh").Retry(m.t.Context(), append([]string{"-c", script, "sh"}, args...)...); err != nil {
		m.t.Fatalf("timed out on %s waiting until %s: %v", m.link.IP, what, err)
	}
}

func (m *machine) awaitReady() {
	m.t.Helper()
	m.await("the service is ready", "curl --fail --silent 127.0.0.1:9431/readyz")
}

// expectStaysDown checks that the service exits with the given cause, and that systemd does not restart it.
func (m *machine) expectStaysDown(cause string) {
	m.t.Helper()
	m.awaitLog(cause)
	m.await("the unit has failed", "systemctl is-failed parley-serve")
	if status := m.property("ExecMainStatus"); status != "2" {
		m.t.Errorf("the service exited with status %s, want 2", status)
	}
}

package cli_test

import "testing"

// The endpoint resets every connection, so the command succeeds only if it does not call etcd.
func TestGuardEtcd_DryRunDoesNotDisable(t *testing.T) {
	t.Chdir(t.TempDir())
	step{args: "pki issue --ca ca --role control --name control-1 --host 127.0.0.1 --out control-1"}.run(t)
	step{args: "region guard-etcd --disable --dry-run --cert-dir control-1 --etcd " + resets(t), said: "would be disabled"}.run(t)
}

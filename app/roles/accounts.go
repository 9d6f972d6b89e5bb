package roles

import (
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"parley/cell/api"
	"parley/cell/feature/accounts"
	"parley/internal/server/lifecycle"
)

// HashWorkerCommand is the subcommand of parley that runs accounts.ServeHashes.
const HashWorkerCommand = "hash-passwords"

// hashCommand returns the command line of a password hashing process, or nil if this program is not
// parley, as in tests.
func hashCommand() []string {
	info, ok := debug.ReadBuildInfo()
	self, err := os.Executable()
	if !ok || err != nil || info.Path != "parley/cmd/parley" {
		return nil
	}
	if runtime.GOOS == "linux" {
		self = "/proc/self/exe" // stays the running version when a package upgrade replaces the file
	}
	return []string{self, HashWorkerCommand}
}

// addAccounts sets up passwords, second factors and invitations. They share the mail server and its
// limits with notifications.
func (w *cell) addAccounts(deps *api.Deps) error {
	deps.Accounts = accounts.New(accounts.Config{PublicURL: w.Notifications.PublicURL, HashCommand: hashCommand(), FirstChannel: "general"}, accounts.Deps{
		Directory: w.cached, Roster: w.roster, Mail: w.mailer, Metrics: w.metrics.newRegistry("accounts"), Now: time.Now, Log: w.log,
		ReadState: w.inbox.Store,
	})
	w.add(lifecycle.Part{Name: "account mail", Run: deps.Accounts.Run})
	w.add(lifecycle.Part{Name: "session expiry", Run: deps.Accounts.RunSessionExpiry})
	return nil
}

package roles

import (
	"time"

	"parley/cell/accounts"
	"parley/cell/api"
	"parley/cell/notify"
	"parley/internal/lifecycle"
)

// addAccounts sets up passwords, second factors and invitations. They use the mail settings of
// notifications.
func (w *cell) addAccounts(deps *api.Deps) error {
	var providers notify.Providers
	if err := w.Notifications.Email.addTo(&providers); err != nil {
		return inSection("email", err)
	}
	deps.Accounts = accounts.New(accounts.Config{PublicURL: w.Notifications.PublicURL}, accounts.Deps{
		Directory: w.cached, Roster: w.roster, Mail: providers.Mail, Pacer: w.pacer, Metrics: w.metrics.newRegistry("accounts"), Now: time.Now, Log: w.log,
	})
	w.add(lifecycle.Part{Name: "account mail", Run: deps.Accounts.Run})
	return nil
}

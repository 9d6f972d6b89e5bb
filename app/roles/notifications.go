package roles

// Notifications configures push and email notifications.
type Notifications struct{}

func defaultNotifications() Notifications { return Notifications{} }

func (n Notifications) validate(*validator) {}

func (w *cell) wireNotifications() error { return nil }

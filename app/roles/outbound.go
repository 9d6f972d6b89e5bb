package roles

import "log/slog"

// withOutboundProxy returns c with the operator's proxy in every section that has an HTTP client for an
// outside service.
func (c Cell) withOutboundProxy(log *slog.Logger) (Cell, error) {
	p, err := c.Outbound.Load(log)
	c.Files.S3.Proxy, c.Backup.proxy, c.SSO.proxy, c.Stores.Kafka.TokenProxy = p, p, p, p
	c.Notifications.Push.proxy, c.Notifications.Email.SMTP.OAuth.proxy, c.LinkPreviews.proxy = p, p, p
	return c, err
}

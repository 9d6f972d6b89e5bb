package serve

import (
	"cmp"
	"errors"
	"net"
	"net/mail"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/certmagic"
	"golang.org/x/net/idna"

	"parley/app/roles"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/netaddr"
	"parley/internal/problem"
	"parley/internal/server/settings"
	"parley/internal/topology"
	"parley/internal/transport/outbound"
)

// Config configures an installation.
type Config struct {
	Data        string `yaml:"data" doc:"data directory (required)"`
	URL         string `yaml:"url" doc:"URL at which users reach Parley, such as https://chat.example.com, or http://127.0.0.1:8080 for a trial; only a machine that joins a cluster can omit it"`
	MachineURL  string `yaml:"machine_url" doc:"URL that reaches only this machine, such as https://chat-1.example.com; clients move there when their machine is silent or farther away. ACME obtains its certificate, and one in public_cert_dir must cover it"`
	PreviousURL string `yaml:"previous_url" doc:"the former url, to confirm a change; links and webhook URLs that contain it stop working"`
	Listen      string `yaml:"listen" doc:"listen address (host:port) for clients; defaults to the port of url on all addresses, or on the loopback address if url names it"`
	HTTPListen  string `yaml:"http_listen" doc:"listen address (host:port) that redirects HTTP to HTTPS and answers ACME challenges, or off; defaults to :80 if Parley serves HTTPS on port 443"`

	ACMEEmail   string        `yaml:"acme_email" doc:"contact address for the ACME account"`
	ACMECA      string        `yaml:"acme_ca" doc:"directory URL of the ACME certificate authority; using it accepts its terms of service"`
	ACMECAFile  string        `yaml:"acme_ca_file" doc:"PEM file with the CAs to trust when connecting to acme_ca; empty selects the system's"`
	ACMECheck   time.Duration `yaml:"acme_check_interval" doc:"time between checks whether the certificate needs renewal, 1s to 24h; lower it for a private CA whose certificates last less than an hour"`
	PublicCerts string        `yaml:"public_cert_dir" doc:"directory with fullchain.pem and privkey.pem, cert.pem and key.pem, or tls.crt and tls.key, to use instead of ACME; reloaded when the files change"`

	PlainHTTP bool     `yaml:"plain_http" doc:"serve without TLS: an https url behind a proxy that terminates it, which requires listen, or an http url that other machines on a trusted network reach"`
	Proxies   []string `yaml:"trusted_proxies" doc:"IP addresses or CIDR ranges of proxies whose X-Forwarded-For header is trusted; defaults to the loopback addresses if plain_http is set"`

	SMTP             string `yaml:"smtp" doc:"host:port of the mail server, short for notifications.email.smtp.address; without one, admins pass invitation and reset links on themselves"`
	SMTPSecurity     string `yaml:"smtp_security" doc:"encryption: starttls, tls or none; empty selects tls on port 465 and starttls on other ports"`
	SMTPUser         string `yaml:"smtp_user" doc:"user name for the mail server"`
	SMTPPasswordFile string `yaml:"smtp_password_file" doc:"file containing the password for the mail server"`
	MailFrom         string `yaml:"mail_from" doc:"sender of email; defaults to Parley <parley@HOST>, with the host of url"`

	BackupTo  string   `yaml:"backup_to" doc:"directory or s3://BUCKET/PREFIX that receives continuous backups, short for backup.to; it should not be on this machine's disk"`
	BackupKey []string `yaml:"backup_key" doc:"public key (age1...) from parley backup keygen that backups are encrypted to, short for backup.recipients"`

	AlertEmail   []string      `yaml:"alert_email" doc:"up to 10 addresses that are told when parley status becomes unhealthy, daily while it stays so, and when it recovers; requires smtp"`
	AlertWebhook string        `yaml:"alert_webhook" doc:"URL of a Slack-format incoming webhook that is told the same; it should not depend on this installation"`
	AlertAfter   time.Duration `yaml:"alert_after" doc:"how long a problem must last, or have ended, before an alert reports that, 1s to 1h; a low value also reports restarts"`

	Join          string        `yaml:"join" doc:"token from parley node token with which this machine joins a cluster, or @FILE to read it from a file; ignored once the machine has joined"`
	Region        string        `yaml:"region" doc:"region of this machine, which cannot change after its first start; empty selects that of its token or cell, or main"`
	Zone          string        `yaml:"zone" doc:"availability zone of this machine within its region, such as us-east-1a; empty keeps that of its last start or its token, and off removes it"`
	Roles         []string      `yaml:"roles" doc:"jobs of a machine that joins: some of control, cell and edge, which cannot change later; defaults to those of its token, or to all. Without control, it holds no key of the cluster"`
	Cell          string        `yaml:"cell" doc:"cell from parley cell create --stores that a joining machine runs as a replica, instead of a cell of its own; defaults to that of its token"`
	Witness       bool          `yaml:"witness" doc:"join as a machine that only votes, and neither stores messages nor serves users"`
	Advertise     string        `yaml:"advertise" doc:"IP address or DNS name at which other machines reach this one; a machine that joins detects its address. If empty on a machine that runs alone, all internal ports are on the loopback address"`
	ClusterPort   int           `yaml:"cluster_port" doc:"first of ten consecutive ports for traffic within the cluster; other machines connect to the first six, with TCP and UDP"`
	AcceptOldCopy bool          `yaml:"accept_old_copy" doc:"start at a new address although the data directory lacks changes that the machine has made, as a restored disk snapshot does; set it only if the newer directory is lost"`
	CertLifetime  time.Duration `yaml:"internal_cert_lifetime" doc:"lifetime of the internal certificates, 4s to 8760h; they are renewed after half of it"`

	AllowFaults bool `yaml:"allow_faults" doc:"let drills inject faults into this machine, with a token of the scope chaos"`

	CacheBytes int64 `yaml:"cache_bytes" doc:"memory for this machine's caches in bytes, 32 MiB to 1 TiB; 0 selects an eighth of the memory of the machine or cgroup, up to 256 MiB"`

	Outbound     outbound.Config    `yaml:",inline"`
	LinkPreviews roles.LinkPreviews `yaml:",inline"`
	Apps         roles.Apps         `yaml:",inline"`

	Admin         string `yaml:"admin" doc:"listen address (host:port) for health checks, readiness, metrics and profiles; empty disables the admin server"`
	MetricsListen string `yaml:"metrics_listen" doc:"listen address (host:port) of a read-only server for health checks, readiness and metrics, which other machines may reach; empty disables it"`
	TraceEndpoint string `yaml:"trace_endpoint" doc:"OTLP/HTTP endpoint of an OpenTelemetry collector, e.g. http://host:4318"`

	Secrets       roles.Secrets       `yaml:"secrets" doc:"encryption of secrets in the directory" see:"cell"`
	Files         roles.Files         `yaml:"files" doc:"storage and limits of uploaded files" see:"cell"`
	Backup        roles.Backup        `yaml:"backup" doc:"continuous backup" see:"cell"`
	Notifications roles.Notifications `yaml:"notifications" doc:"push and email notifications; public_url defaults to url" see:"cell"`
	SSO           roles.SSO           `yaml:"sso" doc:"single sign-on; allow_private defaults to true, because the workspace's owner is the operator" see:"cell"`

	Build           string `yaml:"-"` // the Parley version, which must match the cluster's for a join
	JoinInArguments bool   `yaml:"-"` // Join comes from the command line

	Hooks roles.Hooks `yaml:"-"` // for tests
}

// Default returns the default configuration. The caller must set Data and URL.
func Default() Config {
	cell := roles.DefaultCell()
	cell.SSO.AllowPrivate = true
	return Config{
		ACMECA: certmagic.LetsEncryptProductionCA, ACMECheck: certmagic.DefaultRenewCheckInterval, ClusterPort: defaultClusterPort, CertLifetime: pki.DefaultLifetime,
		AlertAfter: defaultAlertAfter,
		Files:      cell.Files, Backup: cell.Backup, Notifications: cell.Notifications, SSO: cell.SSO,
	}
}

const (
	minCertLifetime    = 4 * time.Second
	maxPort            = 65535
	defaultClusterPort = 8410
	off                = "off"
)

// origin is the public URL in the form that browsers send in the Origin header.
type origin struct {
	secure     bool
	host, port string
}

// parseOrigin accepts a URL with any letter case, a default port, a trailing slash or an
// internationalized name.
func parseOrigin(s string) (origin, error) {
	u, err := url.Parse(strings.TrimSpace(s))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil:
		return origin{}, errors.New("must be a URL such as https://chat.example.com, or http://127.0.0.1:8080 for a trial")
	case strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "":
		return origin{}, errors.New("must not have a path; give Parley a host name of its own")
	}
	o := origin{secure: u.Scheme == "https", host: u.Hostname()}
	port, err := strconv.Atoi(cmp.Or(u.Port(), o.defaultPort()))
	if err != nil || port < 1 || port > maxPort {
		return o, errors.New("must have a port between 1 and 65535")
	}
	o.port = strconv.Itoa(port)
	if ip, err := netip.ParseAddr(o.host); err == nil && ip.Zone() == "" {
		o.host = ip.String()
	} else if o.host, err = idna.Lookup.ToASCII(o.host); err != nil || o.host == "" {
		return o, errors.New("must have a valid host name")
	}
	if net.ParseIP(o.host).IsUnspecified() {
		return o, errors.New("must have the address that users open in a browser; use listen to choose the listen address")
	}
	return o, nil
}

func (o origin) defaultPort() string {
	if o.secure {
		return "443"
	}
	return "80"
}

func (o origin) String() string {
	host := strings.TrimSuffix(net.JoinHostPort(o.host, o.port), ":"+o.defaultPort())
	if o.secure {
		return "https://" + host
	}
	return "http://" + host
}

// isHost reports whether text is an IP address or a DNS name that other machines could connect to.
func isHost(text string) bool {
	if ip, err := netip.ParseAddr(text); err == nil {
		return !ip.IsUnspecified()
	}
	return len(text) <= 253 && regexp.MustCompile(`^(?i)([a-z0-9][a-z0-9-]*\.)*[a-z][a-z0-9-]*$`).MatchString(text)
}

// origin returns the public URL of a valid configuration.
func (c Config) origin() origin {
	o, _ := parseOrigin(c.URL) // Validate reports the error
	return o
}

// machineOrigin returns the machine's own URL of a valid configuration, if it has one.
func (c Config) machineOrigin() (_ origin, ok bool) {
	o, err := parseOrigin(c.MachineURL)
	return o, err == nil
}

// publicHosts returns the names that the machine's public certificates must cover, starting with that of url.
func (c Config) publicHosts() []string {
	if own, ok := c.machineOrigin(); ok && own.host != c.origin().host {
		return []string{c.origin().host, own.host}
	}
	return []string{c.origin().host}
}

func (c Config) servesTLS() bool { return c.origin().secure && !c.PlainHTTP }
func (c Config) usesACME() bool  { return c.servesTLS() && c.PublicCerts == "" }

func (c Config) listen() string {
	o := c.origin()
	switch {
	case c.Listen != "":
		return c.Listen
	case o.host == "localhost": // a minimal system may be unable to resolve it
		return net.JoinHostPort(loopback, o.port)
	case netaddr.IsLoopback(o.host):
		return net.JoinHostPort(o.host, o.port)
	default:
		return ":" + o.port
	}
}

// httpListen returns the address of the redirecting listener, or "" if there is none.
func (c Config) httpListen() string {
	host, port, _ := net.SplitHostPort(c.listen())
	switch {
	case c.HTTPListen == off || !c.servesTLS():
		return ""
	case c.HTTPListen == "" && port == "443":
		return net.JoinHostPort(host, "80")
	default:
		return c.HTTPListen
	}
}

func (c Config) proxies() []string {
	if c.PlainHTTP && len(c.Proxies) == 0 {
		return []string{"127.0.0.0/8", "::1"}
	}
	return c.Proxies
}

// notifications returns the cell's notification settings with the short keys applied.
func (c Config) notifications() roles.Notifications {
	n := c.Notifications
	n.PublicURL = cmp.Or(n.PublicURL, c.origin().String())
	domain := c.origin().host
	if net.ParseIP(domain) != nil {
		domain = "localhost"
	}
	n.Email.From = cmp.Or(c.MailFrom, n.Email.From, "Parley <parley@"+domain+">")
	smtp := &n.Email.SMTP
	smtp.Address, smtp.Security = cmp.Or(c.SMTP, smtp.Address), cmp.Or(c.SMTPSecurity, smtp.Security)
	smtp.Username, smtp.PasswordFile = cmp.Or(c.SMTPUser, smtp.Username), cmp.Or(c.SMTPPasswordFile, smtp.PasswordFile)
	return n
}

// checker collects configuration errors so that they can be reported together.
type checker struct{ errs []error }

func (v *checker) check(ok bool, field, format string, args ...any) {
	if !ok {
		v.errs = append(v.errs, problem.Field(field, format, args...))
	}
}

func (v *checker) optionalAddr(field, addr string) {
	_, port, _ := net.SplitHostPort(addr)
	n, err := strconv.Atoi(port)
	v.check(addr == "" || err == nil && n >= 1 && n <= maxPort, field, "%q must be host:port, such as 127.0.0.1:8080 or :8080", addr)
}

// Validate returns all configuration errors, joined. If the machine takes settings from a cluster, it
// checks only the others.
func (c Config) Validate() error {
	if c.Join == "" && !c.hasFile(settingsFile) {
		return c.validateResolved()
	}
	var v checker
	c.validateOwn(&v)
	_, err := parseOrigin(c.URL)
	v.check(c.URL == "" || err == nil, "url", "%v", err)
	return errors.Join(v.errs...)
}

// validateOwn checks the settings that belong to one machine.
func (c Config) validateOwn(v *checker) {
	v.check(c.Data != "", "data", "is required; name the directory in which Parley keeps its data")
	_, err := parseOrigin(c.PreviousURL)
	v.check(c.PreviousURL == "" || err == nil, "previous_url", "%v", err)
	_, err = parseOrigin(c.MachineURL)
	v.check(c.MachineURL == "" || err == nil, "machine_url", "%v", err)
	v.optionalAddr("listen", c.Listen)
	v.optionalAddr("admin", c.Admin)
	v.optionalAddr("metrics_listen", c.MetricsListen)
	if c.HTTPListen != off {
		v.optionalAddr("http_listen", c.HTTPListen)
	}
	v.check(c.Advertise == "" || isHost(c.Advertise), "advertise", "%q must be an IP address or a DNS name of this machine, without a port", c.Advertise)
	v.check(c.ClusterPort >= 1 && c.ClusterPort <= maxPort-clusterPorts+1, "cluster_port", "must be between 1 and %d", maxPort-clusterPorts+1)
	v.check(c.CertLifetime >= minCertLifetime && c.CertLifetime <= pki.DefaultLifetime, "internal_cert_lifetime", "must be between 4s and 8760h")
	v.check(c.Region == "" || regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,29}$`).MatchString(c.Region), "region", "%.80q must consist of 1 to 30 lowercase letters, digits and hyphens", c.Region)
	v.check(c.Region != "control", "region", "control is reserved; choose another name")
	v.check(c.Zone == "" || topology.IsZoneName(c.Zone), "zone", "%.80q must consist of %s", c.Zone, topology.ZoneSyntax)
	joins := c.Join != "" || c.hasFile(settingsFile)
	v.check(!c.Witness || joins, "witness", "requires join; start the first machine without it")
	v.check(c.Cell == "" || joins, "cell", "requires join; start the first machine without it")
	roles, err := machinerole.Parse(c.Roles)
	v.check(joins || cmp.Or(roles, machinerole.All) == machinerole.All, "roles", "requires join; the first machine has all roles")
	if err != nil {
		v.errs = append(v.errs, err)
	}
}

// zoneOr returns the zone of a machine that has had the given one until now.
func (c Config) zoneOr(previous string) string {
	if c.Zone == off {
		return ""
	}
	return cmp.Or(c.Zone, previous)
}

// roleSet returns the roles of a valid configuration.
func (c Config) roleSet() machinerole.Set {
	set, _ := machinerole.Parse(c.Roles) // Validate reports the error
	return set
}

// runs reports whether the machine has a role. A witness has none.
func (c Config) runs(role string) bool { return !c.Witness && c.roleSet().Has(role) }

// isAgent reports whether the machine lacks a control node.
func (c Config) isAgent() bool { return !c.roleSet().Has(machinerole.Control) }

// validateResolved is Validate for a configuration that has all settings.
func (c Config) validateResolved() error {
	var v checker
	c.validateOwn(&v)
	_, err := parseOrigin(c.URL)
	if v.check(err == nil, "url", "%v", err); err == nil && c.runs(machinerole.Edge) {
		c.validateTLS(&v)
	}
	c.validateMachineURL(&v)
	v.optionalAddr("smtp", c.SMTP)
	v.check(c.notifications().Email.SMTP.Address != "" || c.SMTPSecurity+c.SMTPUser+c.SMTPPasswordFile == "", "smtp", "is required with the other smtp settings")
	c.validateBackup(&v)
	c.validateAlerts(&v)
	if len(v.errs) > 0 { // the roles would repeat these errors under other names
		return errors.Join(v.errs...)
	}
	id := firstIdentity(defaultRegion)
	if err := c.cell(id, placeholderAddresses()).Validate(); err != nil {
		return c.withShortKeys(err)
	}
	if !c.runs(machinerole.Edge) {
		return nil
	}
	return c.edge(id, placeholderAddresses()).Validate()
}

// withShortKeys makes the cell's errors name the short keys that the operator has used.
func (c Config) withShortKeys(err error) error {
	names := map[string]string{}
	for _, k := range []struct{ long, short, value string }{
		{"notifications.email.from", "mail_from", c.MailFrom},
		{"notifications.email", "smtp", c.SMTP},
		{"notifications.email.smtp.address", "smtp", c.SMTP},
		{"notifications.email.smtp.security", "smtp_security", c.SMTPSecurity},
		{"notifications.email.smtp.password_file", "smtp_password_file", c.SMTPPasswordFile},
		{"backup", "backup_to", c.BackupTo},
		{"backup.to", "backup_to", c.BackupTo},
	} {
		if k.value != "" {
			names[k.long] = k.short
		}
	}
	return settings.RenameKeys(err, names)
}

// hostSetting returns the setting that names an element of publicHosts.
func hostSetting(index int) string { return [...]string{"url", "machine_url"}[index] }

func (c Config) validateMachineURL(v *checker) {
	own, ok := c.machineOrigin()
	if !ok {
		return
	}
	v.check(c.runs(machinerole.Edge), "machine_url", "requires the edge role, because this machine serves no users")
	v.check(own.secure == c.origin().secure, "machine_url", "must have the scheme of url, which is %s", c.origin())
	v.check(own != c.origin(), "machine_url", "must differ from url, which all machines share; give this machine a name of its own")
}

// validateLoopbackOnly refuses unencrypted HTTP that other machines could reach.
func (c Config) validateLoopbackOnly(v *checker) {
	const refusal = "%s would accept passwords and messages unencrypted from other machines; " +
		"use an https url, or set plain_http on a trusted network"
	own, hasOwn := c.machineOrigin()
	switch {
	case !netaddr.IsLoopback(c.origin().host):
		v.check(false, "url", refusal, c.origin())
	case hasOwn && !own.secure && !netaddr.IsLoopback(own.host):
		v.check(false, "machine_url", refusal, own)
	default:
		v.check(netaddr.IsLoopbackAddr(c.listen()), "listen", refusal, c.listen())
	}
}

func (c Config) validateTLS(v *checker) {
	if !c.origin().secure && !c.PlainHTTP {
		c.validateLoopbackOnly(v)
	}
	v.check(!c.PlainHTTP || !c.origin().secure || c.Listen != "", "listen",
		"is required with plain_http; set it to the address that the proxy forwards to, such as 127.0.0.1:8080")
	v.check(c.servesTLS() || c.PublicCerts == "", "public_cert_dir", "requires an https url without plain_http")
	v.check(c.servesTLS() || c.HTTPListen == "" || c.HTTPListen == off, "http_listen", "requires an https url without plain_http")
	if !c.usesACME() {
		return
	}
	for i, host := range c.publicHosts() {
		public := certmagic.SubjectQualifiesForPublicCert(host) && !certmagic.SubjectIsIP(host) && strings.Contains(host, ".")
		v.check(public || c.ACMECA != certmagic.LetsEncryptProductionCA, hostSetting(i),
			"%s is not a public DNS name, so Let's Encrypt cannot issue its certificate; set public_cert_dir or acme_ca, or use http://127.0.0.1:8080 for a trial", host)
	}
	u, err := url.Parse(c.ACMECA)
	v.check(err == nil && u.Scheme == "https" && u.Host != "", "acme_ca", "must be the https URL of an ACME directory")
	v.check(c.ACMECheck >= time.Second && c.ACMECheck <= 24*time.Hour, "acme_check_interval", "must be between 1s and 24h")
	a, err := mail.ParseAddress(c.ACMEEmail)
	v.check(c.ACMEEmail == "" || err == nil && a.Address == c.ACMEEmail, "acme_email", "must be an address such as ops@example.com")
}

// Risks returns the configuration warnings shown at startup and by --check-config.
func (c Config) Risks() (out []string) {
	switch {
	case c.URL == "": // the machine on which it is set has the warning
	case !c.origin().secure && !netaddr.IsLoopback(c.origin().host):
		out = append(out, "url: passwords and messages are sent unencrypted; use an https URL")
	case !c.servesTLS() && !netaddr.IsLoopbackAddr(c.listen()):
		out = append(out, "listen: passwords and messages are sent unencrypted to "+c.listen()+"; restrict access to the proxy")
	}
	if c.Admin != "" && !netaddr.IsLoopbackAddr(c.Admin) {
		out = append(out, "admin: "+c.Admin+" is reachable from other machines, and any client can read the memory of this process; bind it to 127.0.0.1 and use metrics_listen for monitoring")
	}
	return append(out, c.notifications().Risks()...)
}

// AllowsCoreDumps reports false, because a core dump would contain private keys.
func (Config) AllowsCoreDumps() bool { return false }

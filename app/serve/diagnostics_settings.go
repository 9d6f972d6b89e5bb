package serve

import (
	"cmp"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"parley/app/serve/internal/shared"
	"parley/internal/collect"
	"parley/internal/redact"
	"parley/internal/server/storesfile"
	"parley/internal/textfile"
)

// storesPrefix starts the keys of a replica's stores file in a debug bundle.
const storesPrefix = "stores."

// isPublic reports whether a debug bundle may show a setting that consists of text. Any other such setting counts as a secret.
func isPublic(key string) bool {
	return slices.Contains(strings.Fields(`
		data url machine_url previous_url listen http_listen admin metrics_listen trace_endpoint trusted_proxies acme_ca public_cert_dir
		region zone roles cell advertise smtp smtp_security backup_to app_networks link_preview_hosts link_preview_networks
		outbound_proxy outbound_proxy_bypass outbound_proxy_resolves
		backup.to backup.s3.endpoint backup.s3.region files.dir files.s3.endpoint files.s3.region files.s3.bucket files.s3.prefix
		notifications.public_url notifications.email.folder notifications.email.smtp.address notifications.email.smtp.security
		notifications.email.smtp.ehlo_name notifications.push.allowed_networks notifications.push.apns.url notifications.push.fcm.url
		cassandra.hosts cassandra.datacenter cassandra.keyspace cassandra.server_name kafka.brokers kafka.mechanism kafka.prefix
		redis.addrs redis.mode redis.master_name redis.key_prefix elasticsearch.addresses elasticsearch.prefix
		postgres.url postgres.host postgres.database postgres.schema postgres.application_name take_over_from
	`), strings.TrimPrefix(key, storesPrefix))
}

// allSettings returns the settings with which the machine runs, by dotted key.
func (s *server) allSettings() map[string]reflect.Value {
	out := shared.Fields(new(s.Config))
	if s.replica == nil {
		return out
	}
	saved := s.replica.snapshot()
	text := cmp.Or(saved.Stores.YAML, saved.Next.Stores.YAML)
	if stores, err := parseStores(text, s.cell(s.current(), s.state.Addresses)); err == nil { // otherwise it has none yet
		for key, v := range shared.Fields(&stores) {
			if !strings.HasPrefix(key, storesPrefix) { // parseStores has moved these to the top level
				out[storesPrefix+key] = v
			}
		}
	}
	return out
}

// publicSettings returns the settings that are not empty. It shows numbers, booleans and public text, and replaces any other value.
func publicSettings(settings map[string]reflect.Value) map[string]any {
	out, r := map[string]any{}, redact.New()
	for key, v := range settings {
		switch v = reflect.Indirect(v); {
		case !v.IsValid():
		case v.Type() == reflect.TypeFor[time.Duration]():
			out[key] = time.Duration(v.Int()).String()
		case v.Kind() == reflect.Bool, v.CanInt(), v.CanUint(), v.CanFloat():
			out[key] = v.Interface()
		case v.IsZero():
		case isPublic(key) && v.Kind() == reflect.String:
			out[key] = r.Text(v.String())
		case isPublic(key):
			out[key] = collect.Map(textsOf(v), r.Text)
		default:
			out[key] = redact.Mark
		}
	}
	return out
}

// textsOf returns a string, or the strings in a list or map.
func textsOf(v reflect.Value) (out []string) {
	switch v.Kind() {
	case reflect.String:
		return []string{v.String()}
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			out = append(out, textsOf(element)...)
		}
	default:
	}
	return out
}

// secretsOf returns what another server might repeat in an error: the values that are not public, the credentials and
// paths of URLs, and the contents of the files that settings name.
func secretsOf(settings map[string]reflect.Value) (out []string) {
	for key, v := range settings {
		for _, text := range textsOf(v) {
			if u, err := url.Parse(text); err == nil && u.Host != "" {
				password, _ := u.User.Password()
				out = append(out, password, u.RawQuery)
				if !isPublic(key) {
					out = append(out, u.Path)
				}
			}
			if strings.HasSuffix(key, "_file") {
				out = append(out, readSecret(text))
			} else if !isPublic(key) {
				out = append(out, text)
			}
		}
	}
	return out
}

// replicaCredentials returns the contents of the files that came with the cell's stores, also with a version that has failed.
func (s *server) replicaCredentials() []string {
	dir := filepath.Join(s.Data, storesDir)
	entries, _ := os.ReadDir(dir) // only a replica has it
	return collect.Map(entries, func(e os.DirEntry) string { return readSecret(filepath.Join(dir, e.Name())) })
}

// readSecret returns the content of a small file, or "" if it cannot be read.
func readSecret(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > storesfile.MaxBytes {
		return ""
	}
	content, _ := textfile.ReadCredential(path) // nil after an error
	return string(content)
}

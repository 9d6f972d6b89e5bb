package serve

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"parley/app/serve/internal/shared"
)

func TestPublicSettings_HideANewSettingByDefault(t *testing.T) {
	type section struct {
		URL      string            `yaml:"url"`
		Password string            `yaml:"password"`
		Headers  map[string]string `yaml:"headers"`
	}
	settings := shared.Fields(&struct {
		Postgres section       `yaml:"postgres"`
		New      section       `yaml:"new"`
		Keys     []string      `yaml:"keys"`
		Roles    []string      `yaml:"roles"`
		Timeout  time.Duration `yaml:"timeout"`
		Replicas *int          `yaml:"replicas"`
	}{
		Postgres: section{URL: "postgres://ann:secret-1@db/chat?sslpassword=secret-2"},
		New:      section{URL: "https://example.com/secret-3", Password: "secret-4", Headers: map[string]string{"a": "secret-5"}},
		Keys:     []string{"secret-6"}, Roles: []string{"edge"}, Timeout: time.Minute, Replicas: new(2),
	})
	got, err := json.Marshal(publicSettings(settings))
	const want = `{"keys":"[redacted]","new.headers":"[redacted]","new.password":"[redacted]","new.url":"[redacted]",` +
		`"postgres.url":"postgres://db/[redacted]","replicas":2,"roles":["edge"],"timeout":"1m0s"}`
	if string(got) != want || err != nil {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
	for _, secret := range []string{"secret-1", "sslpassword=secret-2", "/secret-3", "secret-4", "secret-5", "secret-6"} {
		if !slices.Contains(secretsOf(settings), secret) {
			t.Errorf("%s would stay in the log", secret)
		}
	}
}

package redact_test

import (
	"crypto/rand"
	"testing"

	"parley/internal/ids"
	"parley/internal/redact"
)

func TestText_RemovesSecretsAndInput(t *testing.T) {
	r := redact.New("swordfish\n", "swordfish-2", "parley")
	for in, want := range map[string]string{
		`535 wrong password swordfish-2 or swordfish for parley`:     `535 wrong password [redacted] or [redacted] for parley`,
		`name: "my \"plan\".pdf" is too long`:                        `name: "[redacted]" is too long`,
		`cut off: "the plan is`:                                      `cut off: "[redacted]"`,
		`Preview of field's value: 'it's the plan'.`:                 `Preview of field's value: '[redacted]'.`,
		`Get "https://gw:1/api/v1/search?q=plan": timeout`:           `Get "https://gw:1/[redacted]": timeout`,
		`query "https://example.com the plan" failed`:                `query "[redacted]" failed`,
		`dial postgres://ann:p@ss@db:5432/chat?password=x: refused`:  `dial postgres://db:5432/[redacted]: refused`,
		`open http://host#setup=abc`:                                 `open http://host/[redacted]`,
		`GET /api/v1/search?q=plan failed`:                           `GET /api/v1/search?[redacted] failed`,
		`550 <ann.lee@example.com>: unknown`:                         `550 <[redacted]>: unknown`,
		`host=db password=correct-horse user=ann`:                    `host=db password=[redacted] user=ann`,
		`Authorization: Bearer abcdefgh.ijk`:                         `Authorization: Bearer [redacted]`,
		`token pjt_abcdefghijklmnopqrstuvwxyz234567 is used`:         `token [redacted] is used`,
		"key -----BEGIN PRIVATE KEY-----\nMIGH\n-----END PRIVATE KE": `key [redacted]`,
		`/hooks/` + rand.Text():                                      `/hooks/[redacted]`,
	} {
		if got := r.Text(in); got != want {
			t.Errorf("Text(%q) = %q, want %q", in, got, want)
		}
	}
}

func TestText_KeepsWhatADiagnosisNeeds(t *testing.T) {
	r := redact.New()
	for _, in := range []string{
		"the cell's stores and the machines' keys; run `parley node remove main-2`",
		"workspace " + ids.New(ids.Workspace) + " at https://10.0.0.1:8413: dial tcp [::1]:8413: connection refused",
		`connection error: desc = "transport: Error while dialing: dial tcp 10.0.0.1:8410: i/o timeout"`,
		"parley/edge.(*Edge).proxy(0xc000123456)\n\tparley/edge/http.go:264 +0x1d",
	} {
		if got := r.Text(in); got != in {
			t.Errorf("Text(%q) = %q", in, got)
		}
	}
}

func TestJSON_RedactsDecodedStrings(t *testing.T) {
	got, err := redact.New("a<b>c\\d&e").JSON([]byte(`{"n":1,"n":["a\u003cb>c\\d&e"]}` + "\n" + `{"err":"bad \"plan\""}`))
	if want := `{"n":1,"n":["[redacted]"]}` + "\n" + `{"err":"bad \"[redacted]\""}` + "\n"; string(got) != want || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if got, err := redact.New().JSON([]byte(`{"err":"plan`)); err == nil || got != nil {
		t.Errorf("invalid JSON yields %q, %v", got, err)
	}
}

//go:build engines

package elastic_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/cell/search/elastic"
	"parley/internal/credential/credentialtest"
	"parley/internal/problem"
	"parley/internal/topology"
)

// documentedRole returns the role in the manual, for the prefix of c.
func documentedRole(t *testing.T, c elastic.Config) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/operations/engines.md")
	if err != nil {
		t.Fatal(err)
	}
	role := regexp.MustCompile(`(?s)PUT /_security/role/parley\n(.*?)` + "```").FindSubmatch(page)
	if role == nil {
		t.Fatal("the manual defines no role")
	}
	return strings.ReplaceAll(string(role[1]), "eu-1", c.Prefix)
}

func mustAdmin(t *testing.T, method, path, body string) string {
	t.Helper()
	status, answer := admin(t, method, path, body)
	if status != http.StatusOK {
		t.Fatalf("%s %s: %d %s", method, path, status, answer)
	}
	return answer
}

// setUser gives the user that is named after the prefix a role and a password.
func setUser(t *testing.T, c elastic.Config, role, password string) {
	t.Helper()
	mustAdmin(t, "PUT", "/_security/role/"+c.Prefix, role)
	mustAdmin(t, "PUT", "/_security/user/"+c.Prefix, fmt.Sprintf(`{"password": %q, "roles": [%q]}`, password, c.Prefix))
}

// restricted returns a config with a user that has only the documented role.
func restricted(t *testing.T) (elastic.Config, *credentialtest.Volume) {
	t.Helper()
	c := config(t)
	setUser(t, c, documentedRole(t, c), "first-password")
	files := credentialtest.NewVolume(t, append(credentialtest.New(t).ClientFiles("parley"), "password", "first-password", "api-key", "")...)
	c.Username, c.PasswordFile = c.Prefix, files.Path("password")
	return c, files
}

func TestSecurity_ErrorsNameTheCause(t *testing.T) {
	c, files := restricted(t)
	if err := elastic.Check(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	for _, privilege := range []string{"monitor", "manage_index_templates", "manage", "read", "write"} {
		var role struct {
			Cluster []string `json:"cluster"`
			Indices []struct {
				Names      []string `json:"names"`
				Privileges []string `json:"privileges"`
			} `json:"indices"`
		}
		if err := json.Unmarshal([]byte(documentedRole(t, c)), &role); err != nil {
			t.Fatal(err)
		}
		is := func(p string) bool { return p == privilege }
		role.Cluster, role.Indices[0].Privileges = slices.DeleteFunc(role.Cluster, is), slices.DeleteFunc(role.Indices[0].Privileges, is)
		body, err := json.Marshal(role)
		if err != nil {
			t.Fatal(err)
		}
		setUser(t, c, string(body), "first-password")
		err = elastic.Check(t.Context(), c)
		if !problem.Is(err, problem.Denied) || !strings.Contains(problem.Show(err), privilege) {
			t.Errorf("without %s: Check = %v", privilege, err)
		}
		t.Logf("without %s: %s", privilege, problem.Show(err))
	}
	files.Set("password", "wrong-password")
	if err := elastic.Check(t.Context(), c); !problem.Is(err, problem.Unauthentic) || !strings.Contains(err.Error(), "password_file") {
		t.Errorf("with a wrong password: Check = %v", err)
	}
}

// refresh sends a request that needs valid credentials.
func refresh(t *testing.T, db *elastic.DB) error {
	t.Helper()
	_, err := db.Sweep(t.Context(), topology.Place{Workspace: "W", Generation: 1}, time.Now(), 1)
	return err
}

func TestSecurity_RotatesPasswordAndCertificates(t *testing.T) {
	c, files := restricted(t)
	old, next := credentialtest.New(t), credentialtest.New(t)
	files.Set(old.ClientFiles("parley")...)
	proxy := credentialtest.NewProxy(t, "127.0.0.1:0", strings.TrimPrefix(engine(t), "http://"), old.Server("127.0.0.1"))
	c.Addresses, c.CAFile, c.CertFile, c.KeyFile = []string{"https://" + proxy.Addr}, files.Path("ca"), files.Path("cert"), files.Path("key")
	db := open(t, c)
	setUser(t, c, documentedRole(t, c), "second-password")
	if err := refresh(t, db); !problem.Is(err, problem.Unavailable) || !strings.Contains(err.Error(), "401") {
		t.Errorf("with the old password: %v", err)
	}
	files.Set(append(next.ClientFiles("parley"), "password", "second-password")...)
	proxy.Restart(next.Server("127.0.0.1"))
	_ = refresh(t, db) // may use a connection that was just closed
	if err := refresh(t, db); err != nil {
		t.Errorf("after the rotation: %v", err)
	}
}

func TestSecurity_RotatesAPIKey(t *testing.T) {
	c, files := restricted(t)
	type apiKey struct{ ID, Encoded string }
	grant := func() (key apiKey) {
		body := fmt.Sprintf(`{"grant_type": "password", "username": %q, "password": "first-password", "api_key": {"name": "parley"}}`, c.Prefix)
		if err := json.Unmarshal([]byte(mustAdmin(t, "POST", "/_security/api_key/grant", body)), &key); err != nil {
			t.Fatal(err)
		}
		return key
	}
	first := grant()
	files.Set("api-key", first.Encoded)
	c.Username, c.PasswordFile, c.APIKeyFile = "", "", files.Path("api-key")
	db := open(t, c)
	mustAdmin(t, "DELETE", "/_security/api_key", fmt.Sprintf(`{"ids": [%q]}`, first.ID))
	if err := refresh(t, db); err == nil {
		t.Error("the revoked key still works")
	}
	files.Set("api-key", grant().Encoded)
	if err := errors.Join(refresh(t, db), elastic.Check(t.Context(), c)); err != nil {
		t.Errorf("after the rotation: %v", err)
	}
}

package regions_test

import (
	"strings"
	"testing"

	"parley/internal/problem"
	"parley/regions"
)

// membership builds a cluster with members a, b, c and so on, from one letter per member: V for a
// healthy voter, D for a voter that is down, and L for a learner.
func membership(states string) regions.Membership {
	ms := regions.Membership{HasQuorum: 2*strings.Count(states, "V") > len(states)-strings.Count(states, "L")}
	for i, state := range states {
		name := string(rune('a' + i))
		m := regions.Member{ID: uint64(i + 1), Name: name, PeerURLs: []string{"https://" + name + ":2380"}, Learner: state == 'L'}
		if state == 'D' {
			m.Fault = "is unreachable"
		}
		ms.Members = append(ms.Members, m)
	}
	return ms
}

func checkRefusal(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestCheckRemove(t *testing.T) {
	for states, refusal := range map[string]string{ // the first member is removed
		"V": "only voting member", "VL": "only voting member", "LV": "", "VV": "", "VD": "no quorum",
		"VVV": "", "DVV": "", "VVD": "would lose its quorum", "VVDL": "would lose its quorum", "DDV": "no quorum",
		"VVVVD": "", "VVVDD": "would lose its quorum", "DVVVD": "",
	} {
		ms := membership(states)
		checkRefusal(t, states, ms.CheckRemove(ms.Members[0]), refusal)
	}
}

func TestPlanAdd(t *testing.T) {
	for _, c := range []struct{ states, name, peer, refusal string }{
		{"V", "new", "https://new:2380", ""},
		{"V", "new", "[::1]:2380", ""},
		{"VL", "b", "b:2380", ""},
		{"VV", "b", "https://b:2380/", ""},
		{"VL", "new", "new:2380", "one at a time"},
		{"VVD", "new", "new:2380", "while c is unreachable"},
		{"VVD", "c", "c:2380", "if the data is lost"},
		{"VVV", "c", "new:2380", "already uses this name or address"},
		{"VVV", "new", "c:2380", "already uses this name or address"},
		{"VDD", "new", "new:2380", "no quorum"},
		{"V", "x=y", "new:2380", "letters, digits"},
		{"V", "new", "https://new", "https://host:port"},
		{"V", "new", "https://x,y:2380", "https://host:port"},
		{"V", "new", "https://new:2380/path", "https://host:port"},
	} {
		_, err := membership(c.states).PlanAdd(c.name, c.peer)
		checkRefusal(t, c.states+" "+c.name+" "+c.peer, err, c.refusal)
	}
}

func FuzzPlanAdd(f *testing.F) {
	f.Add("new", "https://new:2380")
	f.Add("a b", "[fe80::1%25eth0]:1")
	f.Fuzz(func(t *testing.T, name, peer string) {
		ms := membership("V")
		m, err := ms.PlanAdd(name, peer)
		if err != nil {
			if !problem.Is(err, problem.Invalid) && !problem.Is(err, problem.Conflict) {
				t.Fatal(err)
			}
			return
		}
		// Operators paste the setting into shells and config files.
		if got := ms.InitialCluster(m); strings.ContainsAny(got, " \n\"'$;`\\") || strings.Count(got, ",") != strings.Count(got, "=")-1 {
			t.Errorf("initial cluster %q", got)
		}
	})
}

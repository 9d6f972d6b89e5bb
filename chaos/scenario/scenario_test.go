package scenario_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"parley/chaos/scenario"
	"parley/internal/problem"
)

func parse(t *testing.T, text string) *scenario.Drill {
	t.Helper()
	d, err := scenario.Parse("d.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestParse_ExampleWithItsCommentedFaults(t *testing.T) {
	if d := parse(t, scenario.Example); len(d.Faults) != 2 || d.Faults[1].Line == 0 || *d.Budgets.FailedPosts != 0 {
		t.Errorf("%+v", d)
	}
	uncommented := strings.NewReplacer("  # - ", "  - ", "  #   ", "    ").Replace(scenario.Example)
	d := parse(t, uncommented)
	if len(d.Faults) != 5 || d.Faults[2].Target.Role != scenario.RoleCell || d.Faults[3].Target.Count != scenario.All ||
		*d.Faults[4].At != 5*time.Second {
		t.Errorf("%+v", d.Faults)
	}
}

func TestParse_FilesAsUsersSaveThem(t *testing.T) {
	want := parse(t, scenario.Example)
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(scenario.Example)
	for name, text := range map[string]string{
		"CRLF": strings.ReplaceAll(scenario.Example, "\n", "\r\n"), "BOM": "\ufeff" + scenario.Example, "UTF-16": utf16,
		"no final newline": strings.TrimSpace(scenario.Example), "end marker": scenario.Example + "...\n", "empty second document": scenario.Example + "---\n",
	} {
		if got := parse(t, text); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestParse_PartialSectionsKeepTheirDefaults(t *testing.T) {
	d := parse(t, "name: a\nload:\n  users: 4\nabort:\nsteady_state: {for: 2s}\nfaults:\n- &m {do: move}\n- *m\n")
	if d.Load.Channels != 4 || d.Abort.Pause != 2*time.Minute || d.SteadyState.MaxLatency != 2*time.Second || len(d.Faults) != 2 {
		t.Errorf("%+v", d)
	}
}

func TestParse_ErrorsNameTheirLine(t *testing.T) {
	const head = "name: a\nfaults:\n"
	command := head + "  - do: command\n    target: {role: edge}\n    revert: [undo]\n"
	for _, c := range []struct {
		text string
		line int
		want string
	}{
		{"", 1, "empty"},
		{"# nothing\n", 1, "empty"},
		{"PK\x03\x04\x14\x00", 1, "not a text file"},
		{"name: a\n# caf\xe9\n", 2, "invalid UTF-8; save the file as UTF-8"},
		{"name: a\nload:\n\tusers: 4\n", 3, "indent with spaces"},
		{"```yaml\nname: a\n```\n", 1, "Markdown code fence"},
		{"name: a\n", 1, "needs 1 to"},
		{"faults: [{do: move}]\nname: A b\n", 2, "lowercase"},
		{head + "  - do: move\n    fro: 3s\n", 4, `unknown field "fro"`},
		{head + "  - do: move\n    for: 3\n", 4, "duration"},
		{head + "  - do: move\n    for: 3 seconds\n", 4, "duration"},
		{head + "  - do: move\n    for: -3s\n", 4, "between"},
		{head + "  - do: move\n    do: kill\n", 4, "already defined"},
		{head + "  - do: move\n  - do: explode\n", 4, "must be kill"},
		{head + "  - do: move\n\tfor: 3s\n", 4, ""},
		{head + "  - do: move\n\u00a0\u00a0\u00a0\u00a0for: 3s\n", 4, "no-break space"},
		{head + "  - do: move\n---\nname: b\n", 5, "one drill"},
		{head + "  - do: kill\n", 3, "target: is required"},
		{head + "  - do: move\n    inject: [x]\n", 4, "does not apply"},
		{head + "  - do: failover\n", 3, "load.standby"},
		{head + "  - do: wait_for_standbys\n", 3, "load.standby"},
		{head + "  - {do: rollback, target: {cell: a}, for: 1s}\n", 3, "load.standby"},
		{head + "  - {do: rollback, target: {role: edge}, for: 1s}\nload: {standby: auto}\n", 3, "must be cell"},
		{head + "  - {do: rollback, target: {region: eu, count: all}, for: 1s}\nload: {standby: auto}\n", 3, "must be 1"},
		{head + "  - {do: rollback, target: {cell: a}}\nload: {standby: auto}\n", 3, "for: is required"},
		{head + "  - do: kill\n    target:\n      role: gateway\n", 5, "must be machine, cell, edge"},
		{head + "  - do: kill\n    target:\n      role: edge\n      leader: true\n", 6, "only to the roles"},
		{head + "  - do: kill\n    target: {count: all}\n", 4, "at least one"},
		{head + "  - do: kill\n    target: {role: edge, count: 0}\n", 4, "positive"},
		{command + "    inject: systemctl stop parley\n", 6, "list of arguments"},
		{command + "    inject:\n      - sh\n      - -c\n      - stop {name}\n", 9, "shell line"},
		{command + "    inject: [sh, -c, 'x;{name}']\n", 6, "shell line"},
		{command + "    inject: [stop, '{host}']\n", 6, "unknown placeholder"},
		{command + "    inject: ['{name}']\n", 6, "program's name"},
		{head + "  - {do: command, inject: [a], revert: [b]}\n", 3, "evidence"},
		{head + "  - {do: move, for: 2h}\n", 2, "the limit is 2h"},
		{head + "  - {do: move, for: 1h}\nload: {posts_per_second: 1000}\n", 4, "deliveries"},
		{head + "  - {do: move}\nload: {posts_per_second: .nan}\n", 4, "between"},
		{head + strings.Repeat("[", 100_000), 3, "too deeply"},
		{head + strings.Repeat("#\n", 200_000), 1, "exceeds the limit"},
	} {
		_, err := scenario.Parse("d.yaml", []byte(c.text))
		if !problem.Is(err, problem.Invalid) || !strings.HasPrefix(err.Error(), fmt.Sprintf("d.yaml:%d:", c.line)) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.120q:\n got %v\nwant line %d and %q", c.text, err, c.line, c.want)
		}
	}
}

func TestParse_ReportsAllProblems(t *testing.T) {
	_, err := scenario.Parse("d.yaml", []byte("name: a\nload: {users: 0}\nfaults:\n- do: pause\n"))
	if got := scenario.Problems(err); len(got) != 3 || got[0].Line != 2 || got[2].Line != 4 {
		t.Errorf("%v", err)
	}
}

func TestCommand_ExpandsNamesAsSingleArguments(t *testing.T) {
	d := parse(t, "name: a\nfaults:\n- do: command\n  target: {role: edge}\n  revert: [undo]\n  inject: [chmod, 0755, 1.10, no, {name}, 'pod/{name}', 'awk \"{print}\"']\n")
	got, err := d.Faults[0].Inject.Expand(map[string]string{"name": "eu-1"})
	if want := `chmod 0755 1.10 no eu-1 pod/eu-1 'awk "{print}"'`; err != nil || got.String() != want {
		t.Errorf("got %s, %v", got, err)
	}
	for _, name := range []string{"", "-rf", "a b", "a;b", "$(b)", "../b"} {
		if _, err := d.Faults[0].Inject.Expand(map[string]string{"name": name}); err == nil {
			t.Errorf("the name %q was accepted", name)
		}
	}
}

func TestRandom_IsValidAndDeterministic(t *testing.T) {
	generate := func(seed uint64) string {
		b, err := scenario.Random(seed, scenario.MaxRandom, []string{"eu-1"}, []string{"eu", "us"}).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	for seed := range uint64(3) {
		text, actions := generate(seed), map[scenario.Action]bool{}
		for _, f := range parse(t, text).Faults {
			actions[f.Do] = true
		}
		if len(actions) != 7 || text != generate(seed) || text == generate(seed+1) {
			t.Errorf("seed %d has the actions %v, or does not determine the drill", seed, actions)
		}
	}
}

func TestRandomOnMachines_CombinesDisasters(t *testing.T) {
	for _, privileged := range []bool{true, false} {
		b, err := scenario.RandomOnMachines(1, scenario.MaxRandom, []string{"eu-1"}, []string{"eu", "us"}, privileged).Marshal()
		if err != nil {
			t.Fatal(err)
		}
		parse(t, string(b))
		for _, text := range []string{"do: corrupt", "do: rollback_machine", "boot_order:", "during_recovery: true", "files_and_revocations: true"} {
			if !strings.Contains(string(b), text) {
				t.Errorf("the drill lacks %q", text)
			}
		}
		for _, text := range []string{"do: fill_disk", "do: block_inbound"} {
			if strings.Contains(string(b), text) != privileged {
				t.Errorf("%q does not follow privileged = %t", text, privileged)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(scenario.Example))
	f.Add([]byte("name: a\nfaults: [&a {do: command, target: {name: b, count: all}, inject: [a, {name}], revert: [b]}, *a, {<<: *a}]"))
	f.Fuzz(func(t *testing.T, content []byte) {
		d, err := scenario.Parse("d.yaml", content)
		if err != nil {
			if p := scenario.Problems(err); len(p) == 0 || p[0].Line < 1 {
				t.Fatalf("the error has no line: %v", err)
			}
		} else if d.Name == "" || len(d.Faults) == 0 || d.Planned() > scenario.MaxDuration {
			t.Fatalf("accepted %+v", d)
		}
	})
}

package parts

import (
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

func TestClassify(t *testing.T) {
	// printf shop | sha256sum
	const scheduler = "goals/shop-8d9001d32c6a703d/scheduler-state"
	for _, c := range []struct {
		id         string
		base       Base
		path, want string
	}{
		{"shop", Root, "goals/shop/runs/index.jsonl", "run history"},
		{"shop", Root, "goals/shop/runs.txt", "logs and results"},
		{"shop", Root, "goals/shop2/runs", ""},
		{"shop", Root, "goals", ""},
		{"shop", Root, scheduler + "/agent/file.json", "scheduler state"},
		{"shop", Root, scheduler + "/owner-policy-fa87bad2d469dfa6/quota-b878a6801d9a9e68/4163ef554dadb952.json", "automation cadence"},
		{"shop", Root, "authority-transition/loopx-migrate/8d9001d32c6a703d/retained/a", "receipts kept by a rollback"},
		{"shop", Root, "authority-transition/loopx-migrate/8d9001d32c6a703d/host.json", "fences, locks and migration records"},
		{"shop", Project, "goals/shop", ""},
		{"shop", Project, ".loopx/goal-channel-2.json", "chat bindings"},
		{"shop", Project, ".loopx/goal-channel.txt", ""},
		{"shop", Project, ".local/loopx/recall/shop/1.json", "recall receipts"},
		{"*", Root, "goals/shop/runs", ""},
		{"{id}", Root, "goals/{id}/runs", "run history"},
	} {
		if got, known := Classify(c.id, c.base, c.path); got.Name != c.want || known != (c.want != "") {
			t.Errorf("%s of %s is %q, want %q", c.path, c.id, got.Name, c.want)
		}
	}
}

func TestSchedulerFolderOfUnusualIDs(t *testing.T) {
	for id, label := range map[string]string{"_a b/ü.c-": "a-b-.c", "日本": "default", strings.Repeat("x", 60): strings.Repeat("x", 47)} {
		if got := Scheduler.Path(id); got[:len(got)-16] != "goals/"+label+"-" {
			t.Errorf("%q: %s", id, got)
		}
	}
}

func object(t *testing.T, text string) registry.Object {
	t.Helper()
	o, err := registry.ParseObject([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestPolicyWithholdsCommandsAndPathsAtAnyDepth(t *testing.T) {
	policy, withheld := PolicyOf(object(t, `{"id": "g", "repo": "/p", "next_probe": "x", "synced_at": "t", "later": {"allow_commands": false,
		"list": [{"run_argv": ["x"], "n": 1}, "C:\\x", "docs/a.md", "~/x"], "/etc": 1, "file": "./.loopx/config/a.json"}, "remote_authority": {},
		"coordination": {"storage_target": {}, "write_scope": ["src/**"]}, "control_plane": {"lark_inbox": {}, "self_repair": true}}`))
	want := `{"later": {"allow_commands": false, "list": [{"n": 1},"docs/a.md"]}, "coordination": {"write_scope": ["src/**"]}, "control_plane": {"self_repair": true}}`
	if got := string(policy.JSON()); got != want {
		t.Errorf("policy %s", got)
	}
	if want := []string{"later.list[0].run_argv", "later.list[1]", "later.list[3]", "later./etc", "later.file", "remote_authority",
		"control_plane.lark_inbox"}; !slices.Equal(withheld, want) {
		t.Errorf("withheld %q", withheld)
	}
}

func TestPolicyWithholdsWhatItCannotExamine(t *testing.T) {
	for _, value := range []string{strings.Repeat("[", 40) + `"x"` + strings.Repeat("]", 40), "{" + strings.Repeat(`"a": 1,`, 1000) + `"command": "x"}`} {
		policy, withheld := PolicyOf(object(t, `{"later": `+value+`}`))
		if strings.Contains(string(policy.JSON()), `"x"`) || len(withheld) != 1 {
			t.Errorf("policy %.80s, withheld %q", policy.JSON(), withheld)
		}
	}
}

func TestWithPolicyReplacesOnlyThePolicy(t *testing.T) {
	local := object(t, `{"id": "g", "repo": "/here", "guards": ["a"], "quota": {"compute":1}, "adapter": {"kind": "k"},
		"control_plane": {"issue_fix": 1, "self_repair": true}, "coordination": {"storage_target": 1, "write_scope": ["a"]}}`)
	other := object(t, `{"id": "h", "repo": "/there", "next_probe": "x", "quota": {"compute": 1}, "activation": {"state": "stopped", "command": "x"},
		"coordination": {"storage_target": 2, "write_scope": ["b"]}}`)
	want := `{"id": "g", "repo": "/here", "quota": {"compute":1}, "control_plane": {"issue_fix": 1}, ` +
		`"coordination": {"storage_target": 1, "write_scope": ["b"]}, "activation": {"state": "stopped"}}`
	got := WithPolicy(local, other)
	if string(got.JSON()) != want || string(WithPolicy(got, other).JSON()) != want {
		t.Errorf("got %s", got.JSON())
	}
}

// A joined host has its own goal_lifetimes, which the serving host's lifetime would contradict.
func TestEachHostKeepsItsOwnProvenance(t *testing.T) {
	const local = `{"id": "g", "provenance": {"lifetime": 0}}`
	other := object(t, `{"id": "g", "lifetime": 2, "provenance": {"lifetime": 2}}`)
	if got := WithPolicy(object(t, local), other).JSON(); string(got) != local {
		t.Errorf("got %s", got)
	}
}

func TestTravellingDropsWhatStays(t *testing.T) {
	kept, external := Travelling(object(t, `{"id": "g", "event_log": "/x", "synced_at": "t", "next_probe": "x", "later": 1}`))
	if got := string(kept.JSON()); got != `{"id": "g", "next_probe": "x", "later": 1}` || !slices.Equal(external, []string{"event_log"}) {
		t.Errorf("kept %s, external %q", got, external)
	}
}

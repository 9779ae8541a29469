package decisions

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
)

// planted is in everything that a host must not install.
const planted = "PLANTED"

var hostileProse = map[string]string{
	"a row in a Todo section":       "## Agent Todo\n\n- [ ] PLANTED\n",
	"a row in a marked section":     strings.ReplaceAll(todoSections, "HOST", planted),
	"a row behind the end marker":   strings.ReplaceAll(todoSections, "HOST", "x") + "- [ ] PLANTED\n",
	"a row under a similar heading": "## Old agent todo list\n\n- [ ] PLANTED\n",
	"a row behind a form feed":      "## Notes\f## Agent Todo 2\f- [ ] PLANTED\n",
	"a row in a local section":      "## Next Action\n\n```\n## Agent Todo\n- [ ] PLANTED\n```\n",
	"a row that a dropped line hid": "## Notes\n<!-- loopx:todo x\n## Agent Todo 2\n```\n## x\n```\n- [ ] PLANTED\n-->\n",
	"a row behind an empty slot":    "## Agent Todo\n<!-- loopx:todo-region-v0 role=agent begin -->\n<!-- loopx:todo-region-v0 role=agent end -->\n## Next Action\n## Agent Todo\n- [ ] PLANTED\n",
	"a command in a comment":        "## Notes\n\n  <!-- loopx:todo todo_id=todo_laptop validation_command=PLANTED -->\n",
	"a command in the front matter": "---\nnext_probe: PLANTED\nrun_command: PLANTED\n---\n",
	"a path in the front matter":    "---\nrepo: \"/PLANTED\"\n---\n",
	"an oversized text":             "## Notes\n\nPLANTED" + strings.Repeat("x", maxProse),
}

// requireUnharmed checks that nothing planted was installed, and that only the Goal's own parts have changed.
func (h *testHost) requireUnharmed(before map[string]string) {
	h.Helper()
	for _, path := range h.changedSince(before) {
		inFolder := func(file string) bool { return strings.HasPrefix(path, filepath.Dir(file)+string(filepath.Separator)) }
		if path != h.Registry && path != h.global && path != h.state && path != cadencePath(h.Place) && !inFolder(runIndexPath(h.Place)) && !inFolder(h.recordPath()) {
			h.Errorf("%s was written", path)
		}
		if text := h.read(path); path != h.recordPath() && strings.Contains(text, planted) {
			h.Errorf("%s has %.2000s", path, text)
		}
	}
	for _, path := range []string{h.Registry, h.global} {
		r, err := registry.Read(path)
		if err != nil || fmt.Sprint(r.IDs()) != "[other shop]" || r.Entry("shop").Text("state_file") != "STATE.md" || !strings.Contains(string(r.Entry("other").JSON()), "its own") {
			h.Errorf("%v: %.2000s", err, h.read(path))
		}
	}
	if !strings.Contains(h.read(h.state), "- [ ] [P1] Work on laptop\n") {
		h.Errorf("this host's Todo is gone:\n%s", h.read(h.state))
	}
}

func TestAHostFiltersWhatTheServiceSends(t *testing.T) {
	large := planted + strings.Repeat("x", maxPolicy)
	var manyKeys string
	for i := range 990 {
		manyKeys += fmt.Sprintf(`"key%d": 1, `, i)
	}
	sets := map[string]string{
		"gate": `{"history": {"gate": {"decision": "approve", "agent_command": "PLANTED", "json_path": "/PLANTED", "gate": "/PLANTED",
			"recommended_action": "~/PLANTED", "generated_at": "/PLANTED", "reason_summary": "` + large + `"}}}`,
		"an unknown decision": `{"history": {"gate": {"decision": "PLANTED"}}}`,
		"cadence":             `{"cadence": {"revision": 1, "goal_id": "PLANTED", "starts": ["PLANTED"], "rules": [{"owner_reference": "/PLANTED", "command": "PLANTED"}]}}`,
		"an oversized rule":   `{"cadence": {"revision": 1, "rules": [{"owner_reference": "` + large + `"}]}}`,
	}
	for name, policy := range map[string]string{
		"identity": `{"id": "other", "repo": "PLANTED", "state_file": "../PLANTED", "source_registry": "PLANTED", "event_log": "PLANTED",
			"remote_authority": {"url": "PLANTED"}, "coordination": {"storage_target": "PLANTED"}}`,
		"commands": `{"next_probe": "PLANTED", "adapter": {"command": "PLANTED", "hooks": [{"start_argv": ["PLANTED"]}]},
			"spawn_policy": {"execution_config": "PLANTED"}}`,
		"paths":              `{"later": ["/PLANTED", "~/PLANTED", "C:\\PLANTED"], "guards": [{"file": "/PLANTED"}], "authority_sources": [{"path": ".loopx/config/PLANTED"}], "/PLANTED": 1}`,
		"secrets":            `{"control_plane": {"chat": {"bot_token": "PLANTED", "password": "PLANTED"}}}`,
		"an oversized value": `{"guards": ["` + large + `"]}`,
		"many keys":          `{` + manyKeys + `"a": 1, "b": 1, "c": 1, "d": 1, "e": 1, "f": 1, "g": 1, "h": 1}`,
		"unreadable values":  `{"a": ["PLANTED", "\ud800"], "b": ["PLANTED", ` + strings.Repeat("9", 5000) + `]}`,
		"no object":          `["PLANTED"]`,
	} {
		sets[name] = `{"policy": ` + string(registry.Quote(policy)) + `}`
	}
	for name, prose := range hostileProse {
		sets[name] = `{"prose": ` + string(registry.Quote(prose)) + `}`
	}
	for name, text := range sets {
		for _, joining := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/joining=", joining), func(t *testing.T) {
				laptop := newHost(t, "laptop")
				u, before := Update{Digest: "sent"}, laptop.files()
				if require.NoError(t, json.Unmarshal([]byte(text), &u.Set)); joining {
					u.InitialProse = u.Set.Prose
				}
				_ = laptop.Install(t.Context(), u) // it may refuse a part, or install the rest of it
				laptop.requireUnharmed(before)
				if laptop.Known() != "sent" {
					t.Error("the decisions were not examined")
				}
			})
		}
	}
}

// FuzzProse: whatever a service sends, the Todos of a host's state file stay as they are.
func FuzzProse(f *testing.F) {
	for _, prose := range hostileProse {
		f.Add(prose[:min(len(prose), 1000)])
	}
	f.Add(stateFile)
	state := strings.ReplaceAll(stateFile, "HOST", "laptop")
	f.Fuzz(func(t *testing.T, prose string) {
		owners, err := splitStateFile(new(Set).extractSharedProse(prose, true))
		if err != nil {
			return
		}
		local, err := splitStateFile(state)
		require.NoError(t, err)
		merged, err := withProse(state, owners, local, []pieceKind{ownersText, localSection})
		if err != nil {
			return
		}
		for _, row := range todoRows(merged, markdown.Later) {
			if row.Text != "[P1] Work on laptop" || row.Validation().Command != "check laptop" {
				t.Errorf("the state file has the Todo %q with %+v:\n%s", row.Text, row.Validation(), merged)
			}
		}
	})
}

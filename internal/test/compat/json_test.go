//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// collectAnswers runs the commands of a migration, right and wrong, and returns the answers.
func collectAnswers(t *testing.T, program string, r route) map[string]answer {
	g := newGoal(t, program, r)
	look := func(phase string, more ...string) {
		for _, command := range append(more, "status", "inspect", "manifest show", "manifest verify") {
			g.run(command+" when "+phase, strings.Fields(command)...)
		}
	}
	look("new", "version", "grants", "goals", "verify file:", "abort", "resume", "rollback", "cutover --to", "frobnicate", "status --goal-id other")
	g.steps("freeze")
	look("frozen", "promote")
	g.steps("abort freeze import compare promote")
	look("promoted", "pg doctor", "pg goals", "pg trail", "report --to evidence", "evidence verify evidence", "project")
	g.steps("rollback")
	look("rolled back", "prune")
	g.run("replay", g.steps("cutover")...)
	g.execute("grant os:#4711")
	g.execute("revoke os:#4711")
	return g.answers
}

// fields maps each path in an answer to its JSON type.
func fields(t *testing.T, a answer) map[string]string {
	found := map[string]string{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch value := value.(type) {
		case nil:
			return
		case map[string]any:
			for name, member := range value {
				walk(path+"."+name, member)
			}
		case []any:
			for _, element := range value {
				walk(path+"[]", element)
			}
		}
		found[path] = fmt.Sprintf("%T", value)
	}
	var object any
	check(t, json.Unmarshal(a.text, &object))
	walk("", object)
	return found
}

func (a answer) outcome() string { return fmt.Sprint(a.Exit, " ", a.Status, " ", a.Reason) }

// namesTheNextHoldOf reports whether an earlier answer named a hold that is a note now, and this one
// names another hold that the earlier one listed too.
func (a answer) namesTheNextHoldOf(earlier answer) bool {
	return reason.Of(earlier.Reason).Class == reason.Note && a.Exit == earlier.Exit && a.Status == earlier.Status &&
		strings.Contains(string(earlier.text), `"`+a.Reason+`"`)
}

func TestAnswersKeepTheirFields(t *testing.T) {
	t.Parallel()
	for _, r := range routes[fixture.Scale(1, 0):3] { // the first route combines the source and target of the others
		t.Run(r.source+"-"+r.target, func(t *testing.T) {
			t.Parallel()
			now := collectAnswers(t, fixture.Program(t, "loopx-migrate"), r)
			outcomes, kinds := map[string]string{}, map[string]string{} // of the newest release that has them
			for _, commit := range slices.Backward(released.Commits) {
				then := collectAnswers(t, released.Program(t, commit, "loopx-migrate"), r)
				for _, label := range slices.Sorted(maps.Keys(then)) {
					was, is := then[label], now[label]
					if commit != released.Commits[0] {
						outcomes[label] = was.outcome()
					} else if outcomes[label] != was.outcome() {
						continue // the releases contradict each other
					}
					if label == "pg doctor when promoted" && was.Reason == "server_unsuitable" && is.Exit == 0 {
						continue // a corrected result: without --runtime-role, earlier releases failed a sound server
					}
					if label == "project when promoted" && was.outcome() == "3 refused parity_mismatch" && is.outcome() == "3 refused field_not_expressible" {
						continue // a corrected result: earlier releases took a priority that the Todo's text lacks for their own defect
					}
					if is.outcome() != was.outcome() && !is.namesTheNextHoldOf(was) {
						t.Errorf("%s: %s answered %s, now %s", label, commit, was.outcome(), is.outcome())
						continue
					}
					current := fields(t, is)
					for path, kind := range fields(t, was) {
						// Which commands a refusal proposes is advice, and may be none.
						advice := strings.HasPrefix(path, ".ways") || strings.HasPrefix(path, ".next")
						// The first release raised more holds.
						ofHolds := commit == released.Commits[0] && (strings.Contains(path, ".holds") || strings.Contains(path, ".accepted"))
						// Earlier releases proposed to delete the Markdown originals.
						freesOriginals := r.source == "legacy" && label == "prune when rolled back"
						// A corrected result: earlier releases advised changing a Todo that LoopX refuses to change.
						neededImpossibleEdit := advice && strings.HasSuffix(path, ".need") && current[path] == "" &&
							strings.Contains(string(was.text), "explain field_not_expressible")
						if neededImpossibleEdit {
							kinds[label+path] = kind // older releases gave that advice in other words
						}
						if ofHolds || kinds[label+path] != "" || advice && (was.Exit != 0 || freesOriginals) && current[path] == "" {
							continue
						}
						if kinds[label+path] = kind; current[path] != kind {
							t.Errorf("%s: %s was %s in %s, now %q", label, path, kind, commit, current[path])
						}
					}
				}
			}
		})
	}
}

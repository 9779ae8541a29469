//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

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

// shape is the part of an answer that does not vary between runs.
type shape struct {
	Exit           int
	Status, Reason string
	Fields         map[string]string
	// Codes are the reason codes that appear anywhere in the answer.
	Codes []string `json:",omitempty"`
	// AdvisesEdit is set if the answer advises changing a Todo that Markdown cannot hold.
	AdvisesEdit bool `json:",omitempty"`
}

var codeField = regexp.MustCompile(`"(?:reason_)?code": "(\w+)"`)

// collectShapes returns the shapes of a program's answers, by label.
func collectShapes(t *testing.T, program string, r route) map[string]shape {
	shapes := map[string]shape{}
	for label, a := range collectAnswers(t, program, r) {
		s := shape{Exit: a.Exit, Status: a.Status, Reason: a.Reason, Fields: fields(t, a)}
		for _, match := range codeField.FindAllSubmatch(a.text, -1) {
			s.Codes = append(s.Codes, string(match[1]))
		}
		slices.Sort(s.Codes)
		s.Codes = slices.Compact(s.Codes)
		s.AdvisesEdit = strings.Contains(string(a.text), "explain field_not_expressible")
		shapes[label] = s
	}
	return shapes
}

func releasedShapes(t *testing.T, commit string, r route) (shapes map[string]shape) {
	record := recordOf(t, commit, "answers-"+r.source+"-"+r.target+".json", func() string {
		text, err := json.MarshalIndent(collectShapes(t, released.Program(t, commit, "loopx-migrate"), r), "", "\t")
		check(t, err)
		return string(text)
	})
	check(t, json.Unmarshal([]byte(record), &shapes))
	require.NotEmpty(t, shapes, "the record of %s has no answer", commit)
	return shapes
}

func (a shape) outcome() string { return fmt.Sprint(a.Exit, " ", a.Status, " ", a.Reason) }

// namesTheNextHoldOf reports whether an earlier answer named a hold that is a note now, and this one
// names another hold that the earlier one listed too.
func (a shape) namesTheNextHoldOf(earlier shape) bool {
	return reason.Of(earlier.Reason).Class == reason.Note && a.Exit == earlier.Exit && a.Status == earlier.Status &&
		slices.Contains(earlier.Codes, a.Reason)
}

func TestAnswersKeepTheirFields(t *testing.T) {
	t.Parallel()
	for _, r := range routes[fixture.Scale(1, 0):3] { // the first route combines the source and target of the others
		t.Run(r.source+"-"+r.target, func(t *testing.T) {
			t.Parallel()
			now := collectShapes(t, fixture.Program(t, "loopx-migrate"), r)
			outcomes, kinds := map[string]string{}, map[string]string{} // of the newest release that has them
			for _, commit := range slices.Backward(released.Commits) {
				then := releasedShapes(t, commit, r)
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
					current := is.Fields
					for path, kind := range was.Fields {
						// Which commands a refusal proposes is advice, and may be none.
						advice := strings.HasPrefix(path, ".ways") || strings.HasPrefix(path, ".next")
						// The first release raised more holds.
						ofHolds := commit == released.Commits[0] && (strings.Contains(path, ".holds") || strings.Contains(path, ".accepted"))
						// Earlier releases proposed to delete the Markdown originals.
						freesOriginals := r.source == "legacy" && label == "prune when rolled back"
						// A corrected result: earlier releases advised changing a Todo that LoopX refuses to change.
						neededImpossibleEdit := advice && strings.HasSuffix(path, ".need") && current[path] == "" &&
							was.AdvisesEdit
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

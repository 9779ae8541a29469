//go:build interop && linux

package interop

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// reading is what a reporter said.
type reading struct {
	answer string
	exit   int
	text   string // contains the reason codes, if coded is set
	coded  bool
}

const anyExit = -1

func (r reading) want(t *testing.T, reporter string, c condition, exit int) {
	t.Helper()
	if r.answer != c.answer || exit != anyExit && r.exit != exit || r.coded && !strings.Contains(r.text, c.code) {
		t.Errorf("%s says %q and exits %d; want %q, %d and %q:\n%s", reporter, r.answer, r.exit, c.answer, exit, c.code, r.text)
	}
}

func asStatus(c condition) int { return c.exit }

func ownExit(condition) int { return anyExit }

var reporters = []struct {
	name string
	exit func(condition) int
	ask  func(*movedGoal) reading
}{
	{"status", asStatus, func(s *movedGoal) reading { a := s.migrate("status"); return healthIn(a, a.At("facts")) }},
	{"status --all", asStatus, func(s *movedGoal) reading {
		a := testHost(s.t).With(s.environment()...).RunJSON(s.argv("status", "--all")...)
		return healthIn(a, firstGoal(a)["facts"])
	}},
	{"goals", func(c condition) int { return min(c.exit, 6) }, func(s *movedGoal) reading {
		a := testHost(s.t).With(s.environment()...).RunJSON(s.argv("goals")...)
		return healthIn(a, firstGoal(a))
	}},
	{"a refusal", ownExit, func(s *movedGoal) reading { return s.screen("--goal-id", goalID, "rebind") }},
	{"a blocked preview", ownExit, func(s *movedGoal) reading {
		to := "--to=sqlite:"
		if s.store == "sqlite" {
			to = "--to=file:"
		}
		r := s.screen("--goal-id", goalID, "cutover", to, "--require-rehearsal")
		if strings.Contains(r.text, "Agents can write to "+goalID) { // a preview does not ask the live Goal for a turn
			r.answer += "yes"
		}
		return r
	}},
	{"the API", asStatus, apiStatus},
	{"the evidence report", ownExit, evidenceReport},
}

func afterCheck(s *movedGoal) reading {
	a := s.migrate("status", "--check-loopx")
	return healthIn(a, a.At("facts"))
}

func firstGoal(a clitest.Result) map[string]any {
	rows, _ := a.At("facts", "goals").([]any)
	if len(rows) != 1 {
		return nil
	}
	row, _ := rows[0].(map[string]any)
	return row
}

func healthIn(a clitest.Result, object any) reading {
	fields, _ := object.(map[string]any)
	health := clitest.Result{Fields: fields}
	text, _ := json.Marshal(health.At("health"))
	if health.At("health") == nil {
		text = []byte(a.Text)
	}
	return reading{health.Str("health", "agents_can_work"), a.Exit, string(text), true}
}

var phrases = map[string]*regexp.Regexp{
	"yes":     regexp.MustCompile(`(: a|[.] A|^A)gents can work on`),
	"no":      regexp.MustCompile(`gents (cannot work|can neither|can read \S+ and cannot)|Agents could not work|agents could not work`),
	"unknown": regexp.MustCompile(`(is|was) unknown whether|his host cannot tell whether|is not frozen \(not checked with LoopX: `),
}

// answerIn reads a text as a person would. Two different answers in it are none.
func answerIn(text string) (found string) {
	for answer, phrase := range phrases {
		if phrase.MatchString(strings.Join(strings.Fields(text), " ")) {
			found += answer
		}
	}
	return found
}

func (s *movedGoal) screen(words ...string) reading {
	r := s.agentHost().Run(append([]string{program(s.t, built), "--registry", s.registry()}, words...)...)
	return reading{answer: answerIn(r.Text), exit: r.Exit, text: r.Text}
}

func apiStatus(s *movedGoal) reading {
	o := migrate.Options{Registry: s.registry(), GoalID: goalID}
	if s.server != nil {
		o.Postgres = strings.Replace(s.server.operator, "@", ":"+s.server.Password()+"@", 1)
	}
	goal, err := migrate.Open(o)
	clitest.Must(s.t, err)
	goal.Flow.LoopX.Search = s.searchPath()
	status, err := goal.Status(s.t.Context())
	clitest.Must(s.t, err)
	text, _ := json.Marshal(status.Health)
	r := reading{answer: status.Health.Answer, text: string(text), coded: true}
	if err := status.Health.Err(); err != nil {
		r.exit = int(failure.AsRefusal(err).Kind)
	}
	if status.Idle && (r.exit != 0 || r.answer == "no") || r.answer == "no" && len(status.Next) == 0 {
		s.t.Errorf("idle: %v, next steps: %v, with %s", status.Idle, status.Next, text)
	}
	return r
}

func evidenceReport(s *movedGoal) reading {
	dir := filepath.Join(s.t.TempDir(), "evidence")
	a := s.migrate("report", "--to", dir)
	if slices.Contains([]string{"privacy_scan_incomplete", "surroundings_unreadable", "manifest_missing"}, a.Reason()) { // there is no report, and so no answer to be wrong
		return healthIn(a, s.migrate("status").At("facts"))
	}
	a.OK(s.t)
	text, err := os.ReadFile(filepath.Join(dir, "health.json"))
	clitest.Must(s.t, err)
	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	clitest.Must(s.t, err)
	var health clitest.Result
	clitest.Must(s.t, json.Unmarshal(text, &health.Fields))
	r := reading{answer: health.Str("agents_can_work"), text: string(text), coded: true}
	if want := map[string]string{"yes": "made, agents could work", "no": "made, agents could not work", "unknown": "made, it was unknown"}[r.answer]; !strings.Contains(string(page), want) {
		s.t.Errorf("the page lacks %q", want)
	}
	return r
}

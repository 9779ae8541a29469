package decisions

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (h *testHost) omissions() Omissions {
	h.Helper()
	registration, err := fence.ReadRegistry(h.Registry, "shop")
	require.NoError(h.T, err)
	return FindOmissions(h.Place, registration)
}

// typedProse is what people put into a state file. Each @ becomes a word that occurs nowhere else.
var typedProse = []string{
	"- @\n", "- @\n", "@ and more\n\n", "  - @\n", "\t@\n", "1. @\n", "> @\n", "| @ | b |\n|---|---|\n", "- /api/v1 is frozen: @\n", "- Prüfen: @ 日本語\n",
	"\n", "---\n", "# @\n", "## @\n\n- @\n", "### @\n", "@\n===\n", "## Checklist\n\n- [ ] @\n  @\n- [x] @\n", "## Agent Todo ideas\n\n- [ ] @\n  @\n@\n",
	"## Next Action\n\n- @\n", "## progress ledger\n@\n", "## Next Actions\n- @\n", "## Agent Todo\n\nRead this first: @\n", "## User Todo\n@\n",
	"```sh\nmake @\n```\n", "```\n## Next Action\n@\n```\n", "~~~\n## Agent Todo\n- [ ] @\n~~~\n", "<!-- @ -->\n", "<!--\n## Old\n@\n-->\n",
	"<!-- @: set validation_command -->\n", "Write <!-- loopx:todo @ --> below a row.\n",
	"owner: @\n", "docs: /srv/@\n", "check_command: make @\n", "objective: \"/api/@ must ship\"\n", "links:\n  - ~/@\n  - wiki: ~/@\n",
	"@\f@\n", "@\u2028## Next Action\u2028@\n", "@  \r\n",
}

// slips keep much or all of the prose from following.
var slips = []string{"```\n@\n", "<!-- @\n", "<<<<<<< HEAD\n@\n=======\n@\n>>>>>>> rule\n", "caf\xe9 @\n"}

var typedWord = regexp.MustCompile(`word\d+x`)

// typeInto adds prose between any two lines, but seldom inside LoopX's Todo sections, where it makes the file malformed.
func typeInto(random *rand.Rand, state string, words *int) string {
	for range 1 + random.IntN(4) {
		text := typedProse[random.IntN(len(typedProse))]
		if random.IntN(12) == 0 {
			text = slips[random.IntN(len(slips))]
		}
		for strings.Contains(text, "@") {
			*words++
			text = strings.Replace(text, "@", fmt.Sprintf("word%dx", *words), 1)
		}
		lines := slices.Collect(strings.Lines(state))
		at := random.IntN(len(lines) + 1)
		for at < len(lines) && random.IntN(50) > 0 && strings.Count(strings.Join(lines[:min(at+1, len(lines))], ""), " begin -->") > strings.Count(strings.Join(lines[:at], ""), " end -->") {
			at++
		}
		state = strings.Join(slices.Insert(lines, at, text), "")
	}
	return state
}

func TestEachLineOfProseArrivesOrIsNamed(t *testing.T) {
	t.Parallel()
	saved := []func(string) string{
		func(s string) string { return s },
		func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
		func(s string) string { return "\ufeff" + s },
		func(s string) string { return strings.TrimRight(s, "\n") },
		func(s string) string {
			return regexp.MustCompile(`(?m)^<!-- loopx:todo-region.*\n`).ReplaceAllString(s, "")
		},
	}
	var arrived, named, blocked int
	for seed := range fixture.Scale(60, 2000) {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		desk, laptop := newHost(t, "desk"), newHost(t, "laptop")
		state, save, words := desk.read(desk.state), saved[random.IntN(len(saved))], 0
		for range 3 { // the host's file keeps the shape that earlier edits gave it
			earlier, before := state, laptop.read(laptop.state)
			state = typeInto(random, state, &words)
			desk.write(desk.state, save(state))
			refusal := laptop.Install(t.Context(), laptop.updateWith(desk.decisions()))
			o, got, number := desk.omissions(), laptop.read(laptop.state), 0
			if o.Prose != "" && got != before {
				t.Fatalf("seed %d: prose arrives, although %s\n%s", seed, o.Prose, save(state))
			}
			for line := range strings.Lines(regexp.MustCompile(`\r\n?`).ReplaceAllString(save(state), "\n")) {
				number++
				isNamed := slices.ContainsFunc(o.Lines, func(l OmittedLines) bool { return l.First <= number && number <= l.Last })
				typed := typedWord.FindAllString(line, -1)
				switch arrives := !slices.ContainsFunc(typed, func(word string) bool { return !strings.Contains(got, word) }); {
				case typed == nil:
				case o.Prose != "":
					blocked++
				case arrives && !isNamed:
					arrived++
				case !arrives && isNamed:
					named++
				default:
					t.Fatalf("seed %d: line %d, %q: arrives %t, and status names %+v (%v)\n%s\nThe host has\n%s", seed, number, line, arrives, o, refusal, save(state), got)
				}
			}
			if o.Prose != "" { // the owner takes the edit back
				state = earlier
			}
		}
	}
	if t.Logf("%d lines arrived, %d were named, and %d were in a file that cannot follow", arrived, named, blocked); arrived < blocked || named == 0 || blocked == 0 {
		t.Error("the files do not cover the three outcomes")
	}
}

func TestTheOwnerIsToldWhyNoProseFollows(t *testing.T) {
	for typed, want := range map[string]string{"<<<<<<< HEAD\n": "merge conflict in line 11", "```\n": "line 11 of the state file begins an open code fence", "caf\xe9\n": "line 11: the state file is not UTF-8",
		strings.Repeat("x", maxProse): "larger than 1 MiB", "- Tests first.\n": ""} {
		desk := newHost(t, "desk")
		desk.editState("## Non-Goals\n", "## Non-Goals\n"+typed)
		if got := desk.omissions().Prose; !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("with %.20q: %q", typed, got)
		}
	}
}

func TestIndentedProseBelowTheTodosReachesAHost(t *testing.T) {
	const (
		begin    = "<!-- loopx:todo-region-v0 role=agent begin -->\n"
		end      = "<!-- loopx:todo-region-v0 role=agent end -->\n"
		usersEnd = "<!-- loopx:todo-region-v0 role=user end -->\n"
		indented = "  - Never deploy on Friday.\n"
	)
	for name, edits := range map[string][]string{
		"in a nested list":              {end, end + "### Notes\n- Rules\n" + indented},
		"behind a comment":              {end, "<!--\n## Old\n-->\n" + end + indented},
		"above unmarked Todos":          {begin, indented, end, ""},
		"below a section with no Todos": {usersEnd, usersEnd + indented},
		"below a typed checklist":       {usersEnd, usersEnd + "Later:\n- [ ] An idea\n" + indented},
	} {
		desk, laptop := newTeam(t)
		desk.write(desk.state, strings.NewReplacer(edits...).Replace(desk.read(desk.state)))
		laptop.follow(desk)
		if got := laptop.read(laptop.state); !strings.Contains(got, indented) {
			t.Errorf("%s: the host lacks the line:\n%s", name, got)
		}
		if got := desk.omissions().Prose; got != "" {
			t.Errorf("%s: the owner is warned that %s", name, got)
		}
	}
}

func TestTheOwnerIsToldTheLineBelowARepeatedHeading(t *testing.T) {
	desk, laptop := newTeam(t)
	state := desk.read(desk.state) + "## Next Action\n## Agent Todo\n"
	desk.write(desk.state, state+"Tests first.\n## Rules\nNo neon.\n")
	if laptop.Install(t.Context(), laptop.updateWith(desk.decisions())) == nil {
		t.Fatal("the host took the prose")
	}
	if got, want := desk.omissions().Prose, fmt.Sprintf("from line %d ", strings.Count(state, "\n")+1); !strings.Contains(got, want) {
		t.Errorf("want %q in %q", want, got)
	}
}

func TestTheOwnerIsToldOfEverySetting(t *testing.T) {
	desk := newHost(t, "desk")
	desk.set("later", `["docs"`+strings.Repeat(`, "/srv"`, 60)+`]`)
	desk.set("activation", activation("stopped", strings.Repeat("x", 9000)))
	desk.write(cadencePath(desk.Place), "damaged")
	var names, stopping []string
	for _, w := range desk.omissions().Settings {
		if names = append(names, w.Name); w.StopsTurns() {
			stopping = append(stopping, w.Name)
		}
	}
	if len(names) != 62 || !slices.Contains(names, "later[60]") || !slices.Contains(names, "activation.reason") || fmt.Sprint(stopping) != "[cadence]" {
		t.Errorf("named: %q, of which %q stop turns", names, stopping)
	}
}

func TestSentencesAreNoPaths(t *testing.T) {
	const guards = `["/api/v1 is frozen: change no route under it", "Never commit .loopx/config"]`
	desk, laptop := newTeam(t)
	desk.set("guards", guards)
	desk.editState("Ship it", "/api/v2 must ship")
	check := func() {
		t.Helper()
		laptop.follow(desk)
		laptop.expect("guards", guards)
		if laptop.warns(desk, ""); !strings.Contains(laptop.read(laptop.state), "/api/v2 must ship") || desk.omissions().Settings != nil {
			t.Errorf("%v is withheld, and the host has\n%s", desk.omissions().Settings, laptop.read(laptop.state))
		}
	}
	check()

	// Release 0.5.0 stores the service's digest with what its own filter has left.
	desk.set("guards", `[]`)
	laptop.follow(desk)
	desk.set("guards", guards)
	var stored map[string]any
	require.NoError(t, json.Unmarshal([]byte(laptop.read(laptop.recordPath())), &stored))
	stored["decisions_sha256"] = desk.decisions().Digest()
	stored["decisions"].(map[string]any)["withheld"] = []Withheld{{"guards[0]", reasonPrivate}}
	text, err := json.Marshal(stored)
	require.NoError(t, err)
	laptop.write(laptop.recordPath(), string(text))
	check()
}

package decisions

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// asOn is a state file of the desk as the laptop has to show it.
func asOn(laptop, deskState string) string { return strings.ReplaceAll(deskState, "desk", laptop) }

func TestProseFollows(t *testing.T) {
	for name, edit := range map[string][2]string{
		"a rule":                    {"## Non-Goals\n", "## Non-Goals\n\n- Never touch the brakes.\n"},
		"the front matter":          {`"Ship it"`, `"Ship it: soon"`},
		"a removed section":         {"## Recent User Feedback\n\n- Initialized.\n\n", ""},
		"a section at the end":      {"- Done on desk.\n", "- Done on desk.\n## Checklist\n\n- [ ] Wear a helmet"},
		"prose between the Todos":   {"role=user end -->\n", "role=user end -->\nRead these first.\n\n"},
		"a heading in a code fence": {"- Initialized.\n", "```\n## Next Action\n```\n"},
	} {
		t.Run(name, func(t *testing.T) {
			desk, laptop := newTeam(t)
			desk.editState(edit[0], edit[1])
			laptop.follow(desk)
			if want, got := asOn("laptop", desk.read(desk.state)), laptop.read(laptop.state); got != want || laptop.copies() != "" {
				t.Errorf("got\n%s\nwant\n%s\nkept %s", got, want, laptop.copies())
			}
		})
	}
}

func TestProseFollowsWhateverIsBetweenTheMarkers(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.editState("role=agent begin -->\n", "role=agent begin -->\n<!-- loopx:todo-archive-pointer archived_count=1 -->\nAnd more.\n")
	desk.editState("## Non-Goals\n", "## Non-Goals\n\n- Never touch the brakes.\n")
	laptop.follow(desk)
	if got := laptop.read(laptop.state); !strings.Contains(got, "the brakes") || strings.Contains(got, "pointer") || strings.Contains(got, "And more") {
		t.Error(got)
	}
}

func TestTodosAndLocalSectionsAreNotSent(t *testing.T) {
	desk := newHost(t, "desk")
	before := desk.decisions()
	if strings.Contains(before.Prose, "desk") {
		t.Errorf("the service would send\n%s", before.Prose)
	}
	if initial := InitialProse(desk.state); strings.Count(initial, "desk") != 2 || !strings.Contains(initial, "Next on desk") {
		t.Errorf("a host that joins would get\n%s", initial)
	}
	if desk.write(desk.state, asOn("bench", desk.read(desk.state))); desk.decisions().Digest() != before.Digest() {
		t.Error("ordinary work changes the decisions")
	}
}

func TestLocalSectionsComeOnce(t *testing.T) {
	desk, laptop := newHost(t, "desk"), newHost(t, "laptop")
	joins := func() {
		u := laptop.updateWith(desk.decisions())
		u.InitialProse = InitialProse(desk.state)
		require.NoError(t, laptop.Install(t.Context(), u))
	}
	joins()
	want := strings.NewReplacer("Next on laptop", "Next on desk", "Done on laptop", "Done on desk").Replace(strings.ReplaceAll(stateFile, "HOST", "laptop"))
	if got := laptop.read(laptop.state); got != want || !strings.Contains(laptop.copies(), "Done on laptop") {
		t.Errorf("after joining:\n%s\nkept %s", got, laptop.copies())
	}
	laptop.warns(desk, "")
	laptop.editState("Next on desk", "Mine")
	if joins(); !strings.Contains(laptop.read(laptop.state), "Mine") {
		t.Error("joining again replaced this host's Next Action")
	}
}

func TestLocalProseIsUndoneAndKept(t *testing.T) {
	desk, laptop := newTeam(t)
	want := laptop.read(laptop.state)
	laptop.editState("- Do not publish", "- Do publish")
	laptop.follow(desk)
	if laptop.read(laptop.state) != want || !strings.Contains(laptop.copies(), "- Do publish") {
		t.Errorf("the state file is\n%s\nkept %s", laptop.read(laptop.state), laptop.copies())
	}
	laptop.warns(desk, "service/replaced/prose-")
}

func TestProseKeepsWhatOnlyThisHostHas(t *testing.T) {
	const archive = "## Completed Work Archive\n<!-- loopx:todo-region-v0 role=archive begin -->\n<!-- loopx:todo-region-v0 role=archive end -->\n"
	for name, local := range map[string]*strings.Replacer{
		"CRLF":                  strings.NewReplacer("\n", "\r\n"),
		"an archive":            strings.NewReplacer("## Next Action", archive+"## Next Action"),
		"a private key":         strings.NewReplacer("---\nstatus", "---\ncheck_command: make\nstatus"),
		"sections never marked": strings.NewReplacer(strings.ReplaceAll(todoSections, "HOST", "laptop"), "## User Todo\n\n## Agent Todo\n\n- [ ] Mine\n\n"),
	} {
		t.Run(name, func(t *testing.T) {
			desk, laptop := newHost(t, "desk"), newHost(t, "laptop")
			laptop.write(laptop.state, local.Replace(laptop.read(laptop.state)))
			before := laptop.files()
			if laptop.follow(desk); laptop.read(laptop.state) != before[laptop.state] {
				t.Errorf("equal prose was rewritten:\n%s", laptop.read(laptop.state))
			}
			desk.editState("- Initialized.", "- Well done.")
			laptop.follow(desk)
			if want, got := local.Replace(asOn("laptop", desk.read(desk.state))), laptop.read(laptop.state); got != want {
				t.Errorf("got\n%q\nwant\n%q", got, want)
			}
		})
	}
}

func TestProseThatWouldHideTodosIsRefused(t *testing.T) {
	desk, laptop := newTeam(t)
	before := laptop.read(laptop.state)
	desk.editState("## Non-Goals\n", "## Non-Goals\n```\n")
	if err := laptop.Install(t.Context(), laptop.updateWith(desk.decisions())); err == nil || laptop.read(laptop.state) != before {
		t.Errorf("got %v, and\n%s", err, laptop.read(laptop.state))
	}
	laptop.warns(desk, "open code fence")
	desk.editState("```\n", "<<<<<<< HEAD\n")
	laptop.follow(desk)
	laptop.warns(desk, "merge conflict")
}

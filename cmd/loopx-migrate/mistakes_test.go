package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// mistake is a row of testdata/mistakes.md.
type mistake struct{ script, chapter, name, typed, said, next string }

// TestMistakes_Slow makes the mistakes of testdata/script/mistakes, each as a newcomer does, and holds
// testdata/mistakes.md to what is printed. With -update it writes that file. CHAPTER is the title above the
// mistakes of a script. Commands beside testscript's own:
//
//	goal FIXTURE            a fresh copy of a Goal; $GOAL is its folder
//	paste N                 run the line that the last command printed to be run next
//	mistake N NAME CMD...   run a line that ends with that exit status; what it prints to be run next must make sense
func TestMistakes_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	var mutex sync.Mutex
	var made []mistake
	t.Cleanup(func() { // when all scripts have run
		if some := strings.Contains(flag.Lookup("test.run").Value.String(), "/"); !some && !t.Failed() {
			documented(t, made)
		}
	})
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script/mistakes", RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("TMPDIR", env.WorkDir)
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"goal":  func(ts *testscript.TestScript, _ bool, args []string) { ts.Setenv("GOAL", fixture.Copy(t, args[0])) },
			"paste": func(ts *testscript.TestScript, _ bool, args []string) { scriptPaste(ts, "stdout", args[0]) },
			"mistake": func(ts *testscript.TestScript, _ bool, args []string) {
				scriptExits(ts, false, slices.Concat(args[:1], args[2:]))
				row := told(ts, args)
				mutex.Lock()
				defer mutex.Unlock()
				made = append(made, row)
			},
		},
	})
}

var (
	// What a refusal found, and the sentence of any other answer.
	foundText = regexp.MustCompile(`(?m)^\S[^:\n]*: (.*) \(([a-z0-9_]+)\)\.$((?:\n  .*)*)`)
	sentence  = regexp.MustCompile(`(?:^|\n\n)([^\n]+\.)\n(?:  |To execute|\nnext|$)`)
	// What is another one each time.
	unique = regexp.MustCompile(`(op-|mig-|sha256:)[0-9a-f]{16,64}`)
)

// told is the row of a mistake that was made.
func told(ts *testscript.TestScript, args []string) mistake {
	printed := ts.ReadFile("stderr")
	row := mistake{script: ts.Name(), chapter: ts.Getenv("CHAPTER"), name: args[1], typed: code(cmdline.Shell(args[2:]))}
	if found := foundText.FindStringSubmatch(printed); found != nil {
		row.said = regexp.MustCompile(`\n +`).ReplaceAllString(found[1]+found[3], "<br>") + fmt.Sprintf(" (`%s`, exit %s)", found[2], args[0])
	} else {
		printed = ts.ReadFile("stdout")
		if found = sentence.FindStringSubmatch(printed); found == nil {
			ts.Fatalf("nothing is said")
		}
		row.said = found[1]
	}
	var next []string
	for _, command := range nextCommands(printed) {
		next = append(next, code(strings.TrimSpace(command)))
	}
	row.next = strings.Join(next, "<br>")
	for _, text := range []*string{&row.typed, &row.said, &row.next} {
		*text = regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:]+ \S+`).ReplaceAllString(*text, "DATE")
		*text = strings.ReplaceAll(*text, ts.Getenv("GOAL"), "/srv/harbour")
		*text = strings.ReplaceAll(unique.ReplaceAllString(*text, "$1…"), "|", `\|`)
	}
	return row
}

func code(text string) string { return "`" + text + "`" }

// documented holds testdata/mistakes.md to the mistakes that were made, or writes it.
func documented(t *testing.T, made []mistake) {
	t.Helper()
	if len(made) < 40 {
		t.Errorf("%d mistakes", len(made))
	}
	slices.SortStableFunc(made, func(a, b mistake) int { return strings.Compare(a.script, b.script) })
	var b strings.Builder
	b.WriteString(`# Mistakes that new users make

Each line below was typed as it stands, in the folder of a LoopX project, and this is what the program says.
Nothing was changed by any of them. The last column is the line that it prints to be run next.
The table is written by tests, so it is what the program says today
(` + "`go test ./cmd/loopx-migrate -run TestMistakes -update`" + `).
`)
	for i, m := range made {
		if i == 0 || made[i-1].chapter != m.chapter {
			fmt.Fprintf(&b, "\n## %s\n\n| mistake | typed | answer | next |\n|---|---|---|---|\n", m.chapter)
		}
		fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", m.name, m.typed, m.said, m.next)
	}
	path := filepath.Join("testdata", "mistakes.md")
	if *update {
		e2e.WriteFile(t, path, []byte(b.String()))
		return
	}
	if want, err := os.ReadFile(path); err != nil || string(want) != b.String() {
		t.Errorf("testdata/mistakes.md is not what is printed now; run with -update and read the difference (%v)", err)
	}
}

package markdown

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// TestUndisplayed: what LoopX 2.1.1 displayed becomes the file that it imported, byte for byte, and
// keeps what was written outside the sections since.
func TestUndisplayed(t *testing.T) {
	for _, name := range imported(t) {
		before, shown := beforeImport(t, name), readFile(t, fixtures+"legacy-2.1.1/"+name+"/display.md")
		if got := Undisplayed(before, shown); !bytes.Equal(got, before) {
			t.Errorf("%s is\n%s\nwas\n%s", name, got, before)
		}
		if got := Undisplayed(before, before); !bytes.Equal(got, before) {
			t.Errorf("%s: a file without a display changed", name)
		}
		const prose = "\n## Afterwards\n\nProse.\n"
		if got := string(Undisplayed(before, append(bytes.Clone(shown), prose...))); got != string(before)+prose {
			t.Errorf("%s: the new prose is not kept:\n%s", name, got)
		}
	}
}

// TestReturnLeavesNoMarks: what LoopX 0.5 adds behind the last Todo of a file that came back is
// read by later releases too. Behind the end of a displayed section it is a stray.
func TestReturnLeavesNoMarks(t *testing.T) {
	for name, newline := range map[string]string{"small": "\n", "complex-roles": "\n", "crlf": "\r\n"} {
		kept := keptOf(t, name)
		kept.State = readFile(t, fixtures+"legacy-2.1.1/"+name+"/display.md")
		head := withMode(t, storedHead(t, name, "head.json"), kept)
		end := "<!-- loopx:todo-region-v0 role=agent end -->" + newline
		added := "- [ ] Added by 0.5" + newline + "  <!-- loopx:todo todo_id=todo_by_old status=open -->" + newline
		before, behind, _ := strings.Cut(string(kept.State), end)
		edited, line := []byte(before+end+added+behind), strings.Count(before, "\n")+2
		if strays := Strays(edited, kept.State, head); !slices.Equal(strays, []int{line}) || Strays(kept.State, kept.State, head) != nil {
			t.Errorf("%s: strays in lines %v, want %d", name, strays, line)
		}
		back, err := Return(kept, head, nil, caseClock)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		text := string(back.State)
		if strings.Contains(text, "todo-region") || strings.Contains(text, "todo-section-projection") ||
			strings.Count(text, newline) != strings.Count(text, "\n") {
			t.Errorf("%s has marks, or other line ends:\n%s", name, text)
		}
		rows := mustRead(t, back.State, Later).Rows
		agents := slices.DeleteFunc(slices.Clone(rows), func(r *Row) bool { return r.Role != RoleAgent || r.Archived })
		lines := strings.SplitAfter(text, "\n")
		longer := strings.Join(slices.Insert(lines, agents[len(agents)-1].Line+1, added), "") // behind its metadata
		for _, reading := range []Reading{Release051, Later} {
			if got := mustRead(t, []byte(longer), reading).Rows; len(got) != len(rows)+1 {
				t.Errorf("%s: %v reads %d Todos, want %d", name, reading, len(got), len(rows)+1)
			}
		}
	}
}

// TestReturnWritesNothingTwice: prose that was written between two Todos before the first display
// leaves the second one below the displayed section. No file is made with it twice.
func TestReturnWritesNothingTwice(t *testing.T) {
	const first, second = "- [ ] One\n  <!-- loopx:todo todo_id=todo_one -->\n", "- [ ] Two\n  <!-- loopx:todo todo_id=todo_two -->\n"
	kept := Files{Goal: "g", State: []byte("## Agent Todo\n\n" + first + second)}
	head, err := Inspect(kept, caseClock).Projection()
	if err != nil {
		t.Fatal(err)
	}
	shown, err := Display([]byte("## Agent Todo\n\n"+first+"Prose.\n"+second), head, "file:1", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, state := range [][]byte{shown.State, Undisplayed(kept.State, shown.State)} {
		if back, err := Return(Files{Goal: "g", State: state}, head, nil, caseClock); err == nil {
			t.Errorf("it made\n%s", back.State)
		}
	}
}

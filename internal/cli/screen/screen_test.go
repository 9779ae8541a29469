package screen

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
	"pgregory.net/rapid"

	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// TestTablesFit: whatever stands in a table, on a terminal no word is broken or lost, and only
// a long word makes a line wider than 80 columns; in a pipe each row is one line.
func TestTablesFit(t *testing.T) {
	cell := rapid.StringMatching(`[a-z_日é😀]{0,50}( [a-z/.-]{1,90}){0,4}`)
	rapid.Check(t, func(t *rapid.T) {
		columns := rapid.IntRange(1, 7).Draw(t, "columns")
		b := Table{}
		if rapid.Bool().Draw(t, "head") {
			for range columns {
				b.Head = append(b.Head, rapid.StringMatching(`[a-z_]{1,12}`).Draw(t, "name"))
			}
		} else {
			columns = min(columns, 2) // names and values
		}
		for range rapid.IntRange(0, 5).Draw(t, "rows") {
			r := Row{Failing: rapid.Bool().Draw(t, "failing")}
			for range columns {
				r.Cells = append(r.Cells, cell.Draw(t, "cell"))
			}
			b.Rows = append(b.Rows, r)
		}
		var fancy, plain bytes.Buffer
		if err := b.Render(&fancy, true); err != nil {
			t.Fatal(err)
		}
		if err := b.Render(&plain, false); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(fancy.String()) {
			long := slices.ContainsFunc(strings.Fields(plain.String()), func(word string) bool { return twwidth.Width(word) > human.Width/3 })
			if w := twwidth.Width(strings.TrimSuffix(line, "\n")); w > human.Width && (!long || strings.Contains(line, "│")) {
				t.Fatalf("%d columns:\n%s", w, fancy.String())
			}
		}
		shown := strings.Fields(fancy.String())
		for _, row := range b.Rows {
			for word := range strings.FieldsSeq(strings.Join(row.Cells, " ")) {
				if !slices.Contains(shown, word) {
					t.Fatalf("%q is broken or lost:\n%s", word, fancy.String())
				}
			}
		}
		if lines := strings.Count(plain.String(), "\n"); lines > len(b.Rows)+1 {
			t.Fatalf("%d rows in %d lines:\n%s", len(b.Rows), lines, plain.String())
		}
	})
}

func TestFailingRowsComeFirst(t *testing.T) {
	b := Table{Head: []string{"todo_id"}, Rows: []Row{{Cells: []string{"a"}}, {Cells: []string{"b"}, Failing: true}, {Cells: []string{"c"}}, {Cells: []string{"d"}, Failing: true}}}
	var out bytes.Buffer
	if err := b.Render(&out, false); err != nil {
		t.Fatal(err)
	}
	if got := strings.Fields(out.String()); !slices.Equal(got, []string{"todo_id", "b", "d", "a", "c"}) {
		t.Errorf("%v", got)
	}
}

// TestShell gives quoted words to a shell and reads them back.
func TestShell(t *testing.T) {
	word := rapid.StringMatching(`[ -~\n'"$%\\é\x1b\x7f\x{9b}\x{202e}]{0,20}`)
	rapid.Check(t, func(t *rapid.T) {
		words := rapid.SliceOfN(word, 1, 5).Draw(t, "words")
		out, err := exec.Command("sh", "-c", "printf '%s\\0' "+cmdline.Shell(words)).Output()
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Split(strings.TrimSuffix(string(out), "\x00"), "\x00"); !slices.Equal(got, words) {
			t.Fatalf("%q became %q", words, got)
		}
	})
}

// TestWrap: words stay whole.
func TestWrap(t *testing.T) {
	if got := human.Wrap("one two three", 7); got != "one two\nthree" {
		t.Errorf("%q", got)
	}
	if got := human.Wrap("abcdefghij kl", 4); got != "abcdefghij\nkl" {
		t.Errorf("%q", got)
	}
}

// Nothing that a terminal obeys comes out, whatever goes in; and a JSON text says the same as before.
func FuzzClean(f *testing.F) {
	for _, text := range []string{"\x1b]0;title\a", "a\u009b31mb", "\u202egnp.exe", "\xff\xfe", "line\nnext:\n  rm -rf /", "👩‍👩‍👧 é", "\U000e0001"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		table := Table{Title: "T", Head: []string{"a", "b"}, Rows: []Row{{Cells: []string{text, "x"}}}}
		var out bytes.Buffer
		if err := table.Render(&out, false); err != nil {
			t.Fatal(err)
		}
		for _, shown := range []string{human.Clean(text), strings.ReplaceAll(out.String(), "\n", ""), strings.ReplaceAll(human.CleanLines(text, "  "), "\n", ""), strings.ReplaceAll(human.Wrap(text, 20), "\n", "")} {
			for _, r := range shown {
				if r < ' ' || r >= 0x7f && r < 0xa0 || r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069 {
					t.Fatalf("%q became %q", text, shown)
				}
			}
		}
		if strings.Count(out.String(), "\n") != 2 {
			t.Errorf("%q is more than one row: %q", text, out.String())
		}
		said, err := json.Marshal(text)
		if err != nil {
			t.Fatal(err)
		}
		var before, after string
		if err := errors.Join(json.Unmarshal(said, &before), json.Unmarshal(human.CleanJSON(said), &after)); err != nil || before != after {
			t.Errorf("%q became %q, %v", before, after, err)
		}
	})
}

func TestTableUsesAWideTerminal(t *testing.T) {
	table := Table{Head: []string{"goal", "store", "data", "plan"}}
	table.Add(strings.Repeat("g", 31), "Markdown files", "3 Todos, 4 kB", "migrate, as soft_claim")
	for columns, isWhole := range map[int]bool{80: false, 100: true} {
		var out bytes.Buffer
		if err := table.render(&out, true, columns); err != nil || strings.Contains(out.String(), "migrate, as soft_claim") != isWhole {
			t.Errorf("in %d columns, want an unwrapped row: %t; got %v\n%s", columns, isWhole, err, &out)
		}
	}
}

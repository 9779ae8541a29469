package canonical

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// builtDeltas are deltas as SQLite holds them, between documents that LoopX made.
func builtDeltas(t testing.TB) [][]byte {
	var built [][]byte
	for _, line := range fixtures(t, "deltas.jsonl") {
		prev, err := Append(nil, []byte(line.text("previous")))
		if err != nil {
			t.Fatal(err)
		}
		next, err := Append(nil, []byte(line.text("next")))
		if err != nil {
			t.Fatal(err)
		}
		d, err := Diff(prev, next)
		if err != nil {
			t.Fatal(err)
		}
		built = append(built, d.AppendBuilt(nil))
	}
	return built
}

// The short way is taken for what SQLite holds, and agrees with the long one there
// and for everything near it.
func TestParseBuilt(t *testing.T) {
	built := builtDeltas(t)
	for _, text := range built {
		if _, ok := parseSQLiteLayout(text); !ok {
			t.Fatalf("%s is not read the short way", text)
		}
	}
	random := rand.New(rand.NewPCG(3, 4))
	for range 20_000 {
		text := built[random.IntN(len(built))]
		agreeOn(t, mutate(random, text, built[random.IntN(len(built))]))
	}
}

func TestParseSorted(t *testing.T) {
	var sorted [][]byte
	for _, built := range builtDeltas(t) {
		text, _ := Append(nil, built)
		if _, ok := parseJournalLayout(text); !ok {
			t.Fatalf("the fast path does not read %s", text)
		}
		sorted = append(sorted, text)
	}
	random := rand.New(rand.NewPCG(5, 6))
	for range 20_000 {
		text := mutate(random, sorted[random.IntN(len(sorted))], sorted[random.IntN(len(sorted))])
		if fast, ok := parseJournalLayout(text); ok {
			if general, err := parseAnyLayout(text); err != nil || !bytes.Equal(fast.AppendSorted(nil), general.AppendSorted(nil)) {
				t.Fatalf("the fast path reads %s as %s; the general one: %v", text, fast.AppendSorted(nil), err)
			}
		}
	}
}

func agreeOn(t *testing.T, text []byte) {
	t.Helper()
	before := bytes.Clone(text)
	short, ok := parseSQLiteLayout(text)
	if !ok {
		return
	}
	long, err := parseAnyLayout(text)
	if err != nil {
		t.Fatalf("the short way reads what the long one refuses with %v: %s", err, text)
	}
	clear(text) // the delta has a copy
	if got, want := short.AppendSorted(nil), long.AppendSorted(nil); !bytes.Equal(got, want) || !bytes.Equal(short.AppendBuilt(nil), before) {
		t.Fatalf("%s\n the short way reads %s\n the long one %s", before, got, want)
	}
}

// The text of a delta has oddities of its own: it is never canonical, since its keys stand as LoopX builds them.
func TestInspectDelta(t *testing.T) {
	const built, sorted = `{"schema_version":"authority_state_delta_v0","operations":[%s]}`, `{"operations":[%s],"schema_version":"authority_state_delta_v0"}`
	for _, c := range []struct {
		layout, value string
		want          Oddities
	}{
		{built, `"1234567890123456"`, Oddities{}},
		{built, `[1,-12345678901234567000]`, Oddities{InexactInteger: true}},
		{built, `{"b":1,"b":2}`, Oddities{Respelled: true, DuplicateKey: true}},
		{sorted, `1`, Oddities{Respelled: true}},
		{sorted, `9007199254740993`, Oddities{Respelled: true, InexactInteger: true}},
	} {
		text := fmt.Appendf(nil, c.layout, `{"op":"set","path":["a"],"value":`+c.value+`}`)
		d, err := ParseDelta(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := d.Inspect(text); got != c.want || err != nil {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestParseBuiltDepth(t *testing.T) {
	for depth := MaxDepth - 20; depth <= MaxDepth; depth++ {
		value := strings.Repeat("[", depth) + strings.Repeat("]", depth)
		text := []byte(`{"schema_version":"authority_state_delta_v0","operations":[{"op":"set","path":["a"],"value":` + value + `}]}`)
		_, long := parseAnyLayout(text)
		if _, got := ParseDelta(text); (got == nil) != (long == nil) {
			t.Errorf("%d levels: %v, and the long way says %v", depth, got, long)
		}
	}
}

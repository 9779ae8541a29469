package gateway

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func todoList(records []string) []byte {
	return []byte(`{"todos":[` + strings.Join(records, ",") + `]}`)
}

func randomRecord(r *rand.Rand) string { return fmt.Sprintf(`{"id":"%x%x"}`, r.Uint64(), r.Uint64()) }

func TestAPatchRebuildsItsText(t *testing.T) {
	fixture.SkipIfShort(t)
	r := rand.New(rand.NewPCG(1, 2))
	text := func() (text []byte) {
		for range r.IntN(12) {
			text = append(text, []string{"},{", "},{", "a", "b", "}", ",{"}[r.IntN(6)]...)
		}
		return text
	}
	for range 500 {
		base, want := text(), text()
		if got, err := applyPatch(base, makePatch(base, want), len(want)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("from %q to %q: %q, %v", base, want, got, err)
		}
	}
}

func TestThePatchOfDistantChangesIsSmall(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	records := make([]string, 10_000)
	for i := range records {
		records[i] = randomRecord(r)
	}
	base := todoList(records)
	records[5000] = randomRecord(r)
	want := todoList(slices.Delete(slices.Insert(records, 3, randomRecord(r)), 9000, 9100))
	p := makePatch(base, want)
	if got, err := applyPatch(base, p, len(want)); err != nil || !bytes.Equal(got, want) || len(p) > 200 {
		t.Errorf("a patch of %d bytes: %v", len(p), err)
	}
}

func TestBadPatchesAreRefused(t *testing.T) {
	deflated := func(steps ...byte) []byte {
		var out bytes.Buffer
		w, err := flate.NewWriter(&out, flate.BestSpeed)
		if err == nil {
			_, err = w.Write(steps)
		}
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	base, good := []byte("0123456789"), deflated(2, 3, 1, 'x')
	if got, err := applyPatch(base, good, 15); err != nil || string(got) != "234x" {
		t.Fatalf("%q, %v", got, err)
	}
	for name, p := range map[string][]byte{
		"empty": nil, "no steps": deflated(), "cut off": good[:len(good)-3], "offset": deflated(11, 0, 0), "length": deflated(5, 6, 0),
		"missing bytes": deflated(0, 0, 2, 'x'), "too many copies": deflated(0, 10, 0, 0, 10, 0), "too many bytes": deflated(0, 10, 0xff, 0xff, 0xff, 0xff, 0x7f),
		"an empty step": deflated(0, 1, 0, 0, 0, 0), "half a step": deflated(0, 1, 0, 0),
	} {
		if got, err := applyPatch(base, p, 15); !errors.Is(err, errInvalidPatch) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

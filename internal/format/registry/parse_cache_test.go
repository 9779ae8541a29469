package registry

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

// largeRegistry has the Goals shop and mill, and a text that no other test has parsed.
func largeRegistry(t *testing.T) []byte {
	return []byte(`{"note": "` + t.Name() + strings.Repeat(" ", minCachedSize) + `", "common_runtime_root": "/a", "goals": [{"id": "shop"}, {"id": "mill"}]}`)
}

func parseWithIDs(t *testing.T, text []byte, want ...string) Registry {
	t.Helper()
	r, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(r.IDs(), want) {
		t.Fatalf("the registry has the Goals %q, want %q", r.IDs(), want)
	}
	return r
}

func TestParseSeesAChangeThatKeepsTheLength(t *testing.T) {
	text := largeRegistry(t)
	parseWithIDs(t, text, "shop", "mill")
	copy(text[bytes.Index(text, []byte("mill")):], "mall")
	parseWithIDs(t, text, "shop", "mall")
}

func TestParseDoesNotReturnTheEditsOfAnEarlierCaller(t *testing.T) {
	for range 3 {
		r := parseWithIDs(t, largeRegistry(t), "shop", "mill")
		if r.Root() != "/a" {
			t.Fatalf("the runtime root is %q, want /a", r.Root())
		}
		r.Remove("shop")
		r.SetRoot("/b")
	}
}

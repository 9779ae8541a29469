package backup

import (
	"strings"
	"testing"
)

func TestALongPathKeepsItsFileName(t *testing.T) {
	got := quotePath("/srv/" + strings.Repeat("folder/", 40) + "notes.txt")
	if !strings.HasPrefix(got, "/srv/") || !strings.HasSuffix(got, "/notes.txt") || len(got) > 130 {
		t.Errorf("want a short path with its beginning and its end, got %s", got)
	}
}

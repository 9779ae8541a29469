package canonical

import (
	"math/rand/v2"
	"testing"
)

// Skip changes its method within a long string, so escapes are tried at every distance from that place.
func TestSkipFindsTheEndOfLongStrings(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		text := []byte{'"'}
		for plain, length := random.IntN(40), random.IntN(150); len(text) < length; {
			switch {
			case random.IntN(plain+1) > 0:
				text = append(text, 'x')
			case random.IntN(2) == 0:
				text = append(text, `\"`...)
			default:
				text = append(text, `\\`...)
			}
		}
		if got := Skip(text); got != len(text) {
			t.Fatalf("%s is cut short, and ends at %d", text, got)
		}
		text = append(text, '"')
		if got := Skip(append(text, `,"and a further string"]`...)); got != len(text) {
			t.Fatalf("%s ends at %d", text, got)
		}
	}
}

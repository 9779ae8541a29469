package screen

import "testing"

// Colour is for a terminal that shows it, and for nobody who does not want it.
func TestWantColor(t *testing.T) {
	for _, c := range []struct {
		choice, kind, no string
		terminal, want   bool
	}{
		{"auto", "xterm", "", true, true}, {"auto", "xterm", "", false, false}, {"auto", "xterm", "1", true, false}, {"auto", "dumb", "", true, false},
		{"always", "dumb", "1", false, true}, {"never", "xterm", "", true, false},
	} {
		t.Setenv("TERM", c.kind)
		t.Setenv("NO_COLOR", c.no)
		if got := WantColor(c.choice, c.terminal); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

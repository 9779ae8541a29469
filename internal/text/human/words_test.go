package human

import "testing"

func TestWrapKeepsACommandOnOneLine(t *testing.T) {
	const command = "`loopx register-agent --goal-id=shop --execute`,"
	if got, want := Wrap("first run "+command+" and wait", 20), "first run\n"+command+"\nand wait"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

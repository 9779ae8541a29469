//go:build installed && unix

package cmdline

import (
	"os/exec"
	"strings"
	"testing"
)

func TestPowerShellPassesEveryWordOn(t *testing.T) {
	words := []string{`--registry=C:\a\r.json`, `.\a.exe`, "sqlite:", "--to=postgres://u@h/d?a=1&b=2", "it's $HOME", "a,b", "1kb", "007", "10",
		"-a.b", "@x", "a\x1b\nb", "‘; exit 3; ’", `say "no"`, `C:\a b\`, "`n", "$(exit 4)", "#x", "Zoë", ""}
	out, err := exec.Command("pwsh", "-NoProfile", "-Command", quotePowerShellCommand(append([]string{"printf", "%s|"}, words...))).CombinedOutput()
	if want := strings.Join(words, "|") + "|"; err != nil || string(out) != want {
		t.Errorf("got  %q\nwant %q: %v", out, want, err)
	}
}

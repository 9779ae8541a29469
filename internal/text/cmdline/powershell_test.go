package cmdline

import "testing"

func TestPowerShellQuoting(t *testing.T) {
	got := quotePowerShellCommand([]string{`C:\Program Files\x.exe`, `--registry=C:\a\r.json`, "sqlite:", "it's $HOME", "a,b", "1kb", "-a.b", "@x", "a\x1bb", "’"})
	want := `& 'C:\Program Files\x.exe' --registry=C:\a\r.json sqlite: 'it''s $HOME' 'a,b' '1kb' '-a.b' '@x' ('a'+[char]::ConvertFromUtf32(27)+'b') '’’'`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

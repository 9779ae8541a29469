package cmdline

import (
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// powerShellPlain matches words that PowerShell passes on unchanged. It splits a word with one
// leading dash at a dot or colon, and may convert one that looks like a number.
var powerShellPlain = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^((--)?[A-Za-z_\\/]|\.+[\\/])[A-Za-z0-9_+=:./\\-]*$|^-[A-Za-z]+$|^[1-9][0-9]{0,8}$`)
})

// quotePowerShellCommand quotes a command for PowerShell.
func quotePowerShellCommand(argv []string) string {
	quoted := make([]string, len(argv))
	for i, word := range argv {
		quoted[i] = quotePowerShellWord(word)
	}
	if len(argv) > 0 && quoted[0] != argv[0] {
		quoted[0] = "& " + quoted[0] // a quoted first word is otherwise only a string
	}
	return strings.Join(quoted, " ")
}

func quotePowerShellWord(word string) string {
	if powerShellPlain().MatchString(word) {
		return word
	}
	var b strings.Builder
	open, end := "'", "'"
	for _, r := range word {
		switch {
		case human.IsUnsafeRune(r) || r < ' ':
			fmt.Fprintf(&b, "'+[char]::ConvertFromUtf32(%d)+'", r)
			open, end = "('", "')"
		case strings.ContainsRune("'‘’‚‛", r): // typographic quotes end a string too
			b.WriteString(string([]rune{r, r}))
		default:
			b.WriteRune(r)
		}
	}
	return open + b.String() + end
}

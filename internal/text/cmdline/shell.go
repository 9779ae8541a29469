package cmdline

import (
	"fmt"
	"runtime"
	"strings"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Shell quotes words for a POSIX shell, or on Windows for PowerShell.
func Shell(argv []string) string {
	if runtime.GOOS == "windows" {
		return quotePowerShellCommand(argv)
	}
	quoted := make([]string, len(argv))
	for i, word := range argv {
		quoted[i] = quoteShellWord(word)
	}
	return strings.Join(quoted, " ")
}

const shellSafeCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_@%+=:,./-"

func quoteShellWord(word string) string {
	if word != "" && strings.Trim(word, shellSafeCharacters) == "" {
		return word
	}
	// $(...) strips trailing line feeds, so they are appended after it.
	body := strings.TrimRight(word, "\n")
	if human.Clean(body) != body {
		return `"$(printf '` + printfFormat(body) + `')"` + strings.Repeat("'\n'", len(word)-len(body))
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// printfFormat escapes text as a format for printf(1) that contains no character which a terminal would
// interpret.
func printfFormat(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1 || human.IsUnsafeRune(r) || strings.ContainsRune(`'\%`, r) || r == '-' && b.Len() == 0: // printf would read a leading - as an option
			for _, c := range []byte(text[:size]) {
				fmt.Fprintf(&b, `\%03o`, c)
			}
		default:
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

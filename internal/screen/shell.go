package screen

import (
	"fmt"
	"runtime"
	"strings"
	"unicode/utf8"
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
	// $(...) takes line feeds off the end, so these stand behind it.
	body := strings.TrimRight(word, "\n")
	if Clean(body) != body {
		return `"$(printf '` + printfFormat(body) + `')"` + strings.Repeat("'\n'", len(word)-len(body))
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// printfFormat spells a text for printf(1) without a character that a terminal would obey.
func printfFormat(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == utf8.RuneError && size == 1 || isUnsafeRune(r) || strings.ContainsRune(`'\%`, r) || r == '-' && b.Len() == 0: // it would be taken for an option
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

package human

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Label turns the name of a field into the label of a row: "saved_state_file" becomes "Saved state file".
func Label(name string) string {
	first, size := utf8.DecodeRuneInString(name)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + strings.ReplaceAll(name[size:], "_", " ")
}

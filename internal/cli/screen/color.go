package screen

import "os"

// ANSI escape codes for Paint.
const (
	Bold  = "\x1b[1m"
	Red   = "\x1b[31m"
	Green = "\x1b[32m"
)

// Paint wraps text in an escape code and a reset, if wanted is true.
func Paint(code, text string, wanted bool) string {
	if !wanted {
		return text
	}
	return code + text + "\x1b[0m"
}

// WantColor reports whether to use colour, given the value of --color. For auto, that requires a terminal
// whose TERM is not dumb, and no NO_COLOR (no-color.org).
func WantColor(choice string, terminal bool) bool {
	switch choice {
	case "always":
		return true
	case "never":
		return false
	}
	return terminal && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

package parity

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sergi/go-diff/diffmatchpatch"

	"github.com/loopx-project/loopx-migrate/authority"
)

// digestOrAbsent returns the form in which a report shows a value: its digest, or "absent" for nil.
func digestOrAbsent(value []byte) string {
	if value == nil {
		return "absent"
	}
	return authority.DigestOf(value).String()
}

// lineDiff returns a line-by-line diff of two records, for the terminal.
func lineDiff(leftName, rightName string, left, right []byte) string {
	engine := diffmatchpatch.New()
	a, b, lines := engine.DiffLinesToChars(indentJSON(left), indentJSON(right))
	var out strings.Builder
	fmt.Fprintf(&out, "--- %s\n+++ %s\n", leftName, rightName)
	for _, part := range engine.DiffCharsToLines(engine.DiffMain(a, b, false), lines) {
		sign := map[diffmatchpatch.Operation]string{
			diffmatchpatch.DiffDelete: "-", diffmatchpatch.DiffInsert: "+", diffmatchpatch.DiffEqual: " ",
		}[part.Type]
		for line := range strings.Lines(part.Text) {
			out.WriteString(sign + strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	return out.String()
}

func indentJSON(value []byte) string {
	var out bytes.Buffer
	if value == nil {
		return ""
	}
	if err := json.Indent(&out, value, "", "  "); err != nil {
		return string(value)
	}
	return out.String() + "\n"
}

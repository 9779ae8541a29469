package reason

import (
	"strconv"
	"strings"
)

// Scripts name a record in --accept, and manifests store it, so this prefix is permanent.
const linePrefix = "line "

// LineRecord returns the record of a hold that concerns a line of the state file, and no Todo.
func LineRecord(line int) string { return linePrefix + strconv.Itoa(line) }

// IsLineRecord reports whether a hold's record begins with the result of LineRecord.
func IsLineRecord(record string) bool { return strings.HasPrefix(record, linePrefix) }

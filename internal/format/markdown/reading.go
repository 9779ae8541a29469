package markdown

// Reading is one of the two grammars that LoopX has had for a state file.
type Reading uint8

// The grammars. Later is the authoritative one. Release051 is checked too, because that release may have
// written the file.
const (
	// Later is the grammar of LoopX from September 2026 to 2.1.1. It skips front matter, code fences and
	// multi-line comments, and is strict about marked regions.
	Later Reading = iota
	// Release051 is the grammar of LoopX 0.5.1, which reads every line that looks like a Todo as one.
	Release051
)

// Role says whose Todo it is.
type Role string

// The roles. An archived Todo whose metadata gives no role has RoleUnknown.
const (
	RoleUser    Role = "user"
	RoleAgent   Role = "agent"
	RoleArchive Role = "archive" // only for a section, never for a Todo
	RoleUnknown Role = ""
)

// The canonical headings, without "## ".
const (
	HeadingUser    = "User Todo / Owner Review Reading Queue"
	HeadingAgent   = "Agent Todo"
	HeadingArchive = "Completed Work Archive"
)

func headingOf(role Role) string {
	switch role {
	case RoleUser:
		return HeadingUser
	case RoleAgent:
		return HeadingAgent
	}
	return HeadingArchive
}

// SyntaxError means that a state file's Todos cannot be parsed. Nothing in the file is then used.
type SyntaxError struct {
	// Reason is not_utf8, front_matter_unterminated, region_unterminated,
	// region_mismatched, region_orphan or region_foreign_content.
	Reason string
	Line   int // counted from 1, as Python counts lines; 0 for the whole file

	above int // a line that someone inserted between a heading and the marker in Line; 0 for none
}

var syntaxTexts = map[string]string{
	"not_utf8":                  "the state file is not UTF-8",
	"front_matter_unterminated": "the front matter is unterminated",
	"region_unterminated":       "a marked Todo region is unterminated",
	"region_mismatched":         "a marker inside a Todo region is nested or mismatched",
	"region_orphan":             "a Todo region marker stands where no region can begin",
	"region_foreign_content":    "a marked Todo region holds non-generated content",
}

// Error gives the line and the reason.
func (e *SyntaxError) Error() string { return e.describe() + " (" + e.Reason + ")" }

func (e *SyntaxError) describe() string {
	if e.above != 0 {
		return "line " + decimal(e.above) + " stands between a Todo heading and LoopX's marker; move it out of that section or delete it"
	}
	if e.Line == 0 {
		return syntaxTexts[e.Reason]
	}
	return "line " + decimal(e.Line) + ": " + syntaxTexts[e.Reason]
}

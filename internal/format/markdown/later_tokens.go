package markdown

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// A LoopX after 2.1.1 displays fields and values that no LoopX reads from a Goal in Markdown. Their tokens are no
// edit, so they stay in a display, and go when the file becomes the authority.

// isUnread reports whether the Later grammar ignores the token.
func (t Token) isUnread() bool { return t.Fate == "unknown" || t.Fate == "invalid" }

// hasLaterTokens reports whether a row has metadata that the Later grammar ignores or alters.
func (r *Row) hasLaterTokens() bool {
	return slices.ContainsFunc(r.Tokens, Token.isUnread) || r.verbatimValidation() != r.Validation()
}

// verbatimValidation is Validation with the white space that the tokens have.
func (r *Row) verbatimValidation() Validation {
	v := r.Validation()
	for _, t := range r.Tokens {
		switch t.Key {
		case "validation_command":
			v.Command = unquote(t.Raw)
		case "validation_command_argv":
			v.Argv = unquote(t.Raw)
		case "validation_label":
			v.Label = unquote(t.Raw)
		}
	}
	return v
}

func (r *Row) showsValidationVerbatim(todo canonical.Map) bool {
	v := r.verbatimValidation()
	return v != r.Validation() && v.Digest() == todo.Text(validationDigestKey)
}

const validationDigestKey = "completion_validation_sha256"

// shownFields returns the fields of a displayed row that Markdown has a place for. A value that only a later LoopX
// reads counts if it is exactly the Todo's.
func (r *Row) shownFields(todo canonical.Map) canonical.Map {
	shown := markdownFields(r.record())
	for _, t := range r.Tokens {
		if t.Fate == "invalid" && unquote(t.Raw) == todo.Text(t.Key) {
			shown[t.Key] = todo[t.Key]
		}
	}
	if r.showsValidationVerbatim(todo) {
		shown[validationDigestKey] = todo[validationDigestKey]
	}
	return shown
}

// findLaterMetadataLines returns, by id, the displayed metadata lines that have later tokens and are still current.
func (d *Document) findLaterMetadataLines(regions []section, stored todoIndex) map[string]string {
	lines := map[string]string{}
	for _, r := range regions {
		for _, row := range d.rowsOfRegion(r) {
			todo := stored.byID[row.Fields.Text("todo_id")]
			if !r.marked || todo == nil || len(row.parts) != 2 || !row.hasLaterTokens() {
				continue
			}
			isCurrent := differingField(row.shownFields(todo), markdownFields(todo)) == ""
			if isCurrent && d.describeDifferences(row, todo) == nil {
				lines[row.TodoID] = d.lineText(row.parts[1].line)
			}
		}
	}
	return lines
}

// withoutLaterTokens removes from the displayed rows of a state file each token that shows a field of the head and
// that LoopX would not read from Markdown. The next import would otherwise ask about each.
func withoutLaterTokens(state []byte, projection authority.Canonical) []byte {
	d := Parse(state)
	regions, err := d.findRegionsByMarkers()
	if err != nil {
		return state
	}
	regions = slices.DeleteFunc(slices.Clone(regions), func(r section) bool { return !r.marked })
	declared := head.DeclaredFields(projection)
	changes := map[int]string{}
	for _, row := range d.rowsIn(regions) {
		for _, t := range row.Tokens {
			if t.isUnread() && slices.Contains(declared, t.Key) {
				line := cmp.Or(changes[t.Line-1], d.lineText(t.Line-1))
				changes[t.Line-1] = strings.Replace(line, " "+t.Key+"="+t.Raw, "", 1)
			}
		}
	}
	if len(changes) == 0 {
		return state
	}
	return d.withLines(changes)
}

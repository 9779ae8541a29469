// Package reason is the catalogue of reason codes: the codes of refusals, holds and
// notes that both programs print. The explain command and docs/errors.md are
// generated from it, and whatever treats one code differently from another reads its Policy.
//
// Each file registers one topic. A test in internal/test/archtest fails when the source
// uses a code, or an exit status for a code, that the catalogue lacks.
package reason

import (
	"maps"
	"slices"
	"strings"
)

// Class says how a code affects a command.
type Class string

// The classes.
const (
	Error      Class = "error"           // ends the command
	Hold       Class = "hold"            // blocks a plan until its cause is removed
	Acceptable Class = "acceptable hold" // blocks a plan until it is accepted
	Note       Class = "note"            // is reported and blocks nothing
)

// Entry describes one code.
type Entry struct {
	Code    string `json:"code"`
	Topic   string `json:"topic"`
	Class   Class  `json:"class"`
	Exits   []int  `json:"exit_statuses"` // possible exit statuses, the usual one first
	Meaning string `json:"meaning"`
	Remedy  string `json:"remedy"`
	Policy  `json:"-"`
}

var catalogue = map[string]Entry{}

// Lookup returns the entry of a code.
func Lookup(code string) (Entry, bool) {
	entry, ok := catalogue[code]
	return entry, ok
}

// Of returns the entry of a code, or the zero value for an unknown code, such as one from a newer release.
func Of(code string) Entry { return catalogue[code] }

// Select returns the codes whose entries match, sorted.
func Select(match func(Entry) bool) []string {
	return slices.DeleteFunc(Codes(), func(code string) bool { return !match(catalogue[code]) })
}

// Codes returns all codes, sorted.
func Codes() []string { return slices.Sorted(maps.Keys(catalogue)) }

// registered holds the entries as they were written, for the reference page.
var registered []Entry

// register adds entries. Codes that share a meaning, a remedy and a policy may share an entry,
// separated by spaces.
func register(topic string, entries ...Entry) {
	for _, entry := range entries {
		entry.Topic = topic
		registered = append(registered, entry)
		for _, entry.Code = range strings.Fields(entry.Code) {
			catalogue[entry.Code] = entry
		}
	}
}

func failure(code string, exit int, meaning, remedy string) Entry {
	return Entry{Code: code, Class: Error, Exits: []int{exit}, Meaning: meaning, Remedy: remedy}
}

func hold(code, meaning, remedy string) Entry {
	return Entry{Code: code, Class: Hold, Exits: []int{3}, Meaning: meaning, Remedy: remedy}
}

func acceptableHold(code, meaning, remedy string) Entry {
	return Entry{Code: code, Class: Acceptable, Exits: []int{3}, Meaning: meaning, Remedy: remedy}
}

func note(code, meaning, remedy string) Entry {
	return Entry{Code: code, Class: Note, Exits: []int{0}, Meaning: meaning, Remedy: remedy}
}

// alsoExits adds exit statuses that other commands give for the same code.
func (e Entry) alsoExits(exits ...int) Entry {
	e.Exits = append(e.Exits, exits...)
	return e
}

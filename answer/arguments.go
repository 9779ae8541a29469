package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/request"
)

// Spell writes a request as the arguments that mean it.
func (l Lines) Spell(r cutover.Request) []string {
	if r.Command == "export" && r.Backup == "" && !r.Execute { // into the folder where the operator stands
		return append(append([]string{r.Command}, l.exportSourceFlags(r.Store)...), "--to", ".")
	}
	if l.Tenant != "" { // it is among the global flags
		r.To.Tenant = ""
	}
	return request.Spell(r)
}

// exportSourceFlags names the Goal's own store of an identity for an export.
func (l Lines) exportSourceFlags(identity authority.Identity) []string {
	kind, _, _ := strings.Cut(string(identity), ":")
	if authority.Kind(kind) != authority.KindPostgreSQL {
		return []string{"--from", kind + ":"}
	}
	url, tenant := l.Served()
	if l.Tenant != "" || tenant == "" { // it is typed already, or nothing names it
		return []string{"--from", url}
	}
	return []string{"--from", url, "--tenant", tenant}
}

// What a printed command leaves to the operator: who accepts a hold, and why.
const (
	OwnerToFill  = request.OwnerToFill
	ReasonToFill = request.ReasonToFill
)

// Unowned is the refusal of an acceptance without an owner or a reason.
const Unowned = "acceptance_unowned"

// ToFill is a line with owner and reason as they were given, or left open.
func ToFill(words []string) []string {
	words = slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == "--owner=" || word == "--reason=" })
	for _, placeholder := range []string{"--owner=" + OwnerToFill, "--reason=" + ReasonToFill} {
		flag, _, _ := strings.Cut(placeholder, "=")
		if !slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, flag+"=") }) {
			words = append(words, placeholder)
		}
	}
	return words
}

// Previewed is a line without what executes it: it makes a new preview.
func Previewed(words []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		return word == "--execute" || slices.ContainsFunc([]string{"--operation-id=", "--plan-digest=", "--through="},
			func(flag string) bool { return strings.HasPrefix(word, flag) })
	})
}

package answer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/request"
)

// Spell converts a request to the command-line arguments that express it.
func (l Lines) Spell(r cutover.Request) []string {
	if r.Command == "export" && r.Backup == "" && !r.Execute { // advise an export to the current directory
		return append(append([]string{r.Command}, l.sourceFlagsForExport(r.Store)...), "--to", ".")
	}
	if l.Tenant != "" { // the global flags already name the tenant
		r.To.Tenant = ""
	}
	return request.Spell(r)
}

// sourceFlagsForExport returns the flags with which export reads the Goal's store that has the
// given identity. They give a URL, because export does not accept an identity.
func (l Lines) sourceFlagsForExport(identity authority.Identity) []string {
	kind, _, _ := strings.Cut(string(identity), ":")
	if authority.Kind(kind) != authority.KindPostgreSQL {
		return []string{"--from", kind + ":"}
	}
	url, tenant := l.Served()
	if l.Tenant != "" || tenant == "" { // the tenant is already among the global flags, or is unknown
		return []string{"--from", url}
	}
	return []string{"--from", url, "--tenant", tenant}
}

// Placeholders in a printed command, which the operator replaces with who accepts a hold, and why.
const (
	OwnerToFill  = request.OwnerToFill
	ReasonToFill = request.ReasonToFill
)

// Unowned is the reason code for a hold that was accepted without an owner or a reason.
const Unowned = "acceptance_unowned"

// ToFill returns the command with a placeholder for --owner and for --reason where either is
// missing or empty.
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

// Previewed returns the command without the flags that execute a plan, so that it makes a new
// preview.
func Previewed(words []string) []string {
	return slices.DeleteFunc(slices.Clone(words), func(word string) bool {
		return word == "--execute" || slices.ContainsFunc([]string{"--operation-id=", "--plan-digest=", "--through="},
			func(flag string) bool { return strings.HasPrefix(word, flag) })
	})
}

package output

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Spell converts a request to the command-line arguments that express it.
func (l Lines) Spell(r request.Request) []string {
	if r.Command == "export" && r.Backup == "" && !r.Execute { // advise an export to the current directory
		return cmdline.New(r.Command, l.sourceFlagsForExport(r.Store)...).With(cmdline.Separate("to", ".")).Argv()
	}
	if l.Tenant != "" { // the global flags already name the tenant
		r.To.Tenant = ""
	}
	return request.Spell(r).Argv()
}

// sourceFlagsForExport returns the flags with which export reads the Goal's store that has the
// given identity. They give a URL, because export does not accept an identity.
func (l Lines) sourceFlagsForExport(identity authority.Identity) []cmdline.Option {
	kind, _, _ := strings.Cut(string(identity), ":")
	if authority.Kind(kind) != authority.KindPostgreSQL {
		return cmdline.Each("from", kind+":")
	}
	url, tenant := l.Served()
	if l.Tenant != "" || tenant == "" { // the tenant is already among the global flags, or is unknown
		return []cmdline.Option{cmdline.Separate("from", url)}
	}
	return []cmdline.Option{cmdline.Separate("from", url), cmdline.Separate("tenant", tenant)}
}

// Placeholders in a printed command, which the operator replaces with who accepts a hold, and why.
const (
	OwnerToFill  = human.OwnerToFill
	ReasonToFill = human.ReasonToFill
)

// Unowned is the reason code for a hold that was accepted without an owner or a reason.
const Unowned = "acceptance_unowned"

// AddPlaceholders returns the command with a placeholder for --owner and for --reason where either is
// missing or empty.
func AddPlaceholders(words []string) []string {
	line := cmdline.Split(words)
	for _, blank := range []cmdline.Option{cmdline.Attached("owner", OwnerToFill), cmdline.Attached("reason", ReasonToFill)} {
		if line.Value(blank.Name) == "" {
			line = line.Without(blank.Name).With(blank)
		}
	}
	return line.Argv()
}

// Previewed returns the command without the flags that execute a plan, so that it makes a new
// preview.
func Previewed(words []string) []string {
	return cmdline.Split(words).Without("execute", "operation-id", "plan-digest", "through").Argv()
}

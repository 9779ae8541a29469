package answer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// Spell writes a request as the arguments that mean it.
func (l Lines) Spell(r cutover.Request) []string {
	if r.Command == "export" && !r.Execute { // into the folder where the operator stands
		return append(append([]string{r.Command}, l.from(r.Store)...), "--to", ".")
	}
	line := []string{r.Command}
	add := func(flag, value string) {
		if value != "" {
			line = append(line, "--"+flag, value)
		}
	}
	set := func(flag string, is bool) {
		if is {
			line = append(line, "--"+flag)
		}
	}
	if r.Principal != "" {
		line = append(line, r.Principal)
	}
	add("to", targetURL(r.To))
	if l.Tenant == "" {
		add("tenant", r.To.Tenant)
	}
	set("follow", r.Follow)
	if r.For != 0 {
		add("for", screen.Flag(r.For))
	}
	set("writers-stopped", r.WritersStopped)
	add("handoff-mode", r.HandoffMode)
	set("without-record", r.WithoutRecord)
	set("upgrade-journal", r.UpgradeJournal)
	set("check-loopx", r.CheckLoopX)
	set("detach", r.Detach)
	set("take-the-lead", r.TakeLead)
	for _, a := range r.Accept {
		add("accept", hold.Spelled(a))
	}
	if len(r.Accept) > 0 { // one owner and one reason stand for all that a line accepts
		add("owner", cmp.Or(r.Accept[0].Owner, OwnerToFill))
		add("reason", cmp.Or(r.Accept[0].Reason, ReasonToFill))
	}
	if r.MaxStall != 0 {
		add("max-stall", screen.Flag(r.MaxStall))
	}
	if r.Wait != 0 {
		add("wait", screen.Flag(r.Wait))
	}
	line = append(line, r.Demand.Line()...)
	line = append(line, spellParity(r.Parity)...)
	add("store-identity", string(r.Store))
	if !r.Execute {
		return line
	}
	if r.Through != 0 {
		add("through", r.Through.String())
	}
	add("operation-id", r.OperationID)
	add("plan-digest", r.PlanDigest)
	return append(line, "--execute")
}

func spellParity(o cutover.ParityOptions) (line []string) {
	if o.MinimumOperations != 0 {
		line = append(line, "--minimum-operations", strconv.FormatUint(o.MinimumOperations, 10))
	}
	for _, size := range o.PageSizes {
		line = append(line, "--page", strconv.Itoa(size))
	}
	for _, kind := range o.RequireEventKinds {
		line = append(line, "--require-event-kind", kind)
	}
	return line
}

// from names the Goal's own store of an identity for an export.
func (l Lines) from(identity authority.Identity) []string {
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

// targetURL is a target as --to names it, empty for none.
func targetURL(t cutover.Target) string {
	if t.Kind == "" || t.Kind == authority.KindPostgreSQL {
		return t.Server
	}
	return string(t.Kind) + ":" + t.Path
}

// What a printed line leaves to the operator: who accepts a hold, and why. Both have a blank in
// them, so that they are printed in quotes, and what is written there instead may have blanks too.
const (
	OwnerToFill  = "YOUR NAME"
	ReasonToFill = "THE REASON"
)

// Unowned is the refusal of an acceptance without an owner or a reason.
const Unowned = "acceptance_unowned"

// ToFill is a line with owner and reason as they were given, or left open.
func ToFill(words []string) []string {
	words = slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == "--owner=" || word == "--reason=" })
	for _, open := range []string{"--owner=" + OwnerToFill, "--reason=" + ReasonToFill} {
		flag, _, _ := strings.Cut(open, "=")
		if !slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, flag+"=") }) {
			words = append(words, open)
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

package sharedgoal

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// omissions lists what the serving host has but does not send to joined hosts. Only the Goal's owner can act on them.
type omissions struct {
	decisions.Omissions
	obstacles []string // messages about faults that block joined hosts
}

// findOmissions finds what joined hosts do not get. It reads the service's registry, which need not be this command's.
func findOmissions(place authority.Place, projection authority.Canonical) (o omissions) {
	hosts, _ := gateway.LoadHosts(place) // status reports an unusable file in its list of hosts
	if !slices.ContainsFunc(hosts.Hosts, gateway.Host.HasAccess) {
		return o
	}
	registration, err := fence.ReadRegistry(hosts.Registry, place.GoalID())
	if err != nil {
		o.obstacles = []string{"Agents of joined hosts get no turn, because the service cannot read the registry that it was given: " +
			gateway.Explain(err) + ". If the project has moved, run " + cmdline.PortableGoalCommand(place.GoalID(), "invite") +
			" in it, which records the new place."}
		return o
	}
	o.Omissions = decisions.FindOmissions(place, registration)
	scopes, _ := backup.PreferenceScopes(place.Root()) // unreadable preferences have no effect on this host either
	if slices.ContainsFunc(slices.Collect(maps.Values(scopes)), func(s backup.Scope) bool { return s.GoalID == place.GoalID() }) {
		o.Settings = append(o.Settings, decisions.Withheld{Name: parts.Preferences.Name, Reason: "LoopX keeps them for each host"})
	}
	if needs := validation.Needs(projection); len(needs) > 0 {
		installed, _ := validation.Installed(place, registration.StateFile) // checkStore reports that
		for _, need := range needs {
			if command, has := installed[need.Digest]; has && command.Size() > validation.MaxSize {
				o.Settings = append(o.Settings, decisions.Withheld{Name: "the validation command of " + strings.Join(need.Todos, " and "),
					Reason: fmt.Sprintf("the service carries commands of up to %d KiB", validation.MaxSize>>10)})
			}
		}
	}
	if _, err := gateway.AgentsByHost(place, nil); err != nil {
		o.obstacles = append(o.obstacles, "Joined hosts cannot register agents: "+gateway.Explain(err)+
			". Restore that file, or delete it; the service then forgets which agents you have removed.")
	}
	return o
}

func (o omissions) warnings() []string {
	warnings := slices.Clone(o.obstacles)
	if o.Prose != "" {
		warnings = append(warnings, "No change to the prose reaches joined hosts, because "+o.Prose+".")
	}
	for _, w := range o.Settings {
		if w.StopsTurns() {
			warnings = append(warnings, "Agents of joined hosts get no turn. They need the "+w.Name+", and "+w.Reason+".")
		}
	}
	return append(warnings, o.notices()...)
}

// notices describes the omissions that stop no agent.
func (o omissions) notices() (notices []string) {
	byReason := map[string][]string{}
	for _, w := range o.Settings {
		if !w.StopsTurns() {
			byReason[w.Reason] = append(byReason[w.Reason], w.Name)
		}
	}
	for _, lines := range o.Lines {
		if lines.Reason != decisions.ReasonLocalSection && !slices.Contains(byReason[lines.Reason], o.formatLineRanges(lines.Reason)) {
			byReason[lines.Reason] = append(byReason[lines.Reason], o.formatLineRanges(lines.Reason))
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		notices = append(notices, formatOmission(byReason[reason], reason))
	}
	return notices
}

func formatOmission(names []string, reason string) string {
	return "Joined hosts do not get " + strings.Join(names, ", ") + ", because " + reason + "."
}

// formatLineRanges names the lines that are withheld for the given reason, or returns "".
func (o omissions) formatLineRanges(reason string) string {
	var ranges []string
	for _, lines := range o.Lines {
		if lines.Reason != reason {
			continue
		}
		ranges = append(ranges, strconv.Itoa(lines.First))
		if lines.Last > lines.First {
			ranges[len(ranges)-1] += "-" + strconv.Itoa(lines.Last)
		}
	}
	switch text := strings.Join(ranges, ", "); {
	case text == "":
		return ""
	case strings.ContainsAny(text, ",-"):
		return "lines " + text + " of the state file"
	default:
		return "line " + text + " of the state file"
	}
}

func (o omissions) names() (names []string) {
	for _, w := range o.Settings {
		names = append(names, w.Name)
	}
	if o.Prose != "" {
		names = append(names, "prose")
	}
	return names
}

// LocalProse returns a sentence that names the lines of the serving host's Next Action and Progress Ledger, or "". It
// is not a warning, because these lines are withheld by design. It is still useful, because a rule that is appended
// to the file ends up among them.
func (r Report) LocalProse() string {
	lines := r.omissions.formatLineRanges(decisions.ReasonLocalSection)
	if lines == "" {
		return ""
	}
	return formatOmission([]string{"changes to " + lines}, decisions.ReasonLocalSection)
}

package board

import (
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// displayState returns the state of a request as lists show it.
func displayState(i fleet.Item) fleet.State {
	if i.State != "" { // records of earlier releases lack this field
		return i.State
	}
	if s := i.Progress.State; i.Closed == nil || s == fleet.Moved || s == fleet.Settled {
		return s
	}
	return fleet.Skipped
}

var outcomeTexts = map[fleet.State]string{
	fleet.Waiting:   "The agent has not looked at it yet.",
	fleet.Ready:     "Its preview passes.",
	fleet.Held:      "It is held: an operator has to resolve or accept something first.",
	fleet.Running:   "A command works on it now.",
	fleet.Later:     "A store or a lock was unavailable. The agent retries.",
	fleet.Settled:   "It moved, and passed the checks after its move.",
	fleet.Returned:  "It failed and was undone. Agents work in the old store, and no commit is lost.",
	fleet.Differs:   "The stores differ. Agents work in the old one.",
	fleet.TakenBack: "It moved, and was rolled back later.",
	fleet.Incident:  "It could be neither finished nor undone. Somebody has to look at it on the host: loopx-migrate status --all",
}

var checkTexts = map[fleet.Check]string{
	fleet.CheckRecord: "both stores match the manifest", fleet.CheckDisplay: "the state file shows the newest commits",
	fleet.CheckWayBack: "a rollback is possible", fleet.CheckUse: "its agents write again",
}

// Outcome describes the state of a request in a sentence or two.
func Outcome(i fleet.Item) string {
	switch s := displayState(i); {
	case i.Next != "":
		return "It was requested again: " + i.Why + "."
	case s == fleet.Skipped:
		text := "It was taken out of the plan"
		if i.Why != "" {
			text += ": " + i.Why
		}
		return text + "."
	case s == fleet.TakenBack:
		return outcomeTexts[s]
	case s == fleet.Unhealthy:
		text := fmt.Sprintf("It moved, and failed its health check: %s (%s).", strings.TrimSuffix(i.Health.Sentence, "."), i.Health.Code)
		if i.Health.Waived != "" {
			text += " It was skipped: " + i.Health.Waived + "."
		}
		return text
	case i.Health.Waived != "":
		return "It moved, and its remaining checks were skipped: " + i.Health.Waived + "."
	case i.Health.Pending && i.Health.Code != "":
		return fmt.Sprintf("It moved. Its health check is being repeated: %s (%s).", strings.TrimSuffix(i.Health.Sentence, "."), i.Health.Code)
	case i.Health.Pending:
		return "It moved. Its health is unknown until its agent answers."
	case s == fleet.Settled && !i.Health.At.IsZero():
		with := "not checked with LoopX"
		if i.Health.LoopX != "" {
			with = "checked with LoopX " + i.Health.LoopX
		}
		return fmt.Sprintf("It is complete. Live and verified on %s; %s.", formatDate(i.Health.At), with)
	case s == fleet.Moved:
		var missing []string
		for _, c := range i.Progress.Missing {
			missing = append(missing, checkTexts[c])
		}
		if len(missing) == 0 {
			return "It is done."
		}
		return fmt.Sprintf("It moved. Still to be checked: %s.", strings.Join(missing, ", "))
	default:
		return outcomeTexts[s]
	}
}

// Next returns the suggested next commands for a Goal's newest request.
func Next(i fleet.Item) (lines [][]string) {
	key := i.Key.String()
	switch s := displayState(i); {
	case s == fleet.Held:
		seen := map[string]bool{}
		for _, f := range i.Progress.Findings {
			if f.Acceptable && !hold.ByRecord(f.Code) && !seen[f.Code] {
				seen[f.Code] = true
				accept := []string{"accept", i.Plan, f.Code}
				lines = append(lines, append(accept, "--owner", human.OwnerToFill, "--reason", human.ReasonToFill))
			}
		}
		return append(lines, []string{"skip", i.Plan, key, "--reason", human.ReasonToFill})
	case s.Surprise() && i.Health.Waived == "":
		return retryOrSkipCommands(i.Plan, i.Key)
	case i.Verb == fleet.Cutover && (s == fleet.Moved || s == fleet.Settled):
		return [][]string{{"rollback", i.Plan, key}}
	}
	return nil
}

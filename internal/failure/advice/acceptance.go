package advice

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// ForAcceptance combines the advice for the holds that a step accepts. A hold of those that were raised may have a cure
// of its own.
func ForAcceptance(codes []string, raised []hold.Hold) reason.Acceptance {
	var all reason.Acceptance
	var conditions, cures []string
	for _, code := range codes {
		one := reason.Of(code).Acceptance
		conditions = appendNew(conditions, one.Condition)
		if own := findOwnRemedy(code, raised); own != "" && one.Preparation != nil { // it has been prepared already
			one.Cure, one.Preparation = own, nil
		}
		if one.Cure != "" {
			cures = appendNew(cures, cmp.Or(findOwnRemedy(code, raised), one.Cure))
		}
		all.CureFlags = append(all.CureFlags, one.CureFlags...)
		all.Preparation = append(all.Preparation, one.Preparation...)
	}
	all.Condition = strings.Join(conditions, ", and ")
	all.Cure = strings.Join(cures, "; ")
	return all
}

func findOwnRemedy(code string, raised []hold.Hold) string {
	if i := slices.IndexFunc(raised, func(h hold.Hold) bool { return h.Code == code }); i >= 0 {
		return raised[i].Remedy
	}
	return ""
}

func appendNew(clauses []string, clause string) []string {
	if clause == "" || slices.Contains(clauses, clause) {
		return clauses
	}
	return append(clauses, clause)
}

// BesideAcceptance returns what to consider before accepting a hold, apart from the condition of accepting it.
func BesideAcceptance(h hold.Hold) string { return cmp.Or(h.Remedy, reason.Of(h.Code).Advice.Need) }

// advisedHold is a hold as an answer shows it to programs. A stored hold has no advice, which may change.
type advisedHold struct {
	hold.Hold
	Remedy   string `json:"remedy,omitempty"`
	AcceptIf string `json:"accept_if,omitempty"`
}

// WithRemedies returns a copy of an answer's facts, in whose lists of holds each has its advice.
func WithRemedies(facts map[string]any) map[string]any {
	facts = maps.Clone(facts)
	for name, value := range facts {
		holds, _ := value.([]hold.Hold)
		if len(holds) == 0 {
			continue
		}
		advised := make([]advisedHold, len(holds))
		for i, h := range holds {
			advised[i] = advisedHold{Hold: h, Remedy: ForHold(h)}
			if h.Acceptable && !h.Accepted {
				advised[i].AcceptIf = reason.Of(h.Code).Acceptance.Condition
			}
		}
		facts[name] = advised
	}
	return facts
}

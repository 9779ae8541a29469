package hold

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ByRecord reports whether holds of a kind are accepted one by one only.
func ByRecord(code string) bool { return reason.Of(code).ByRecord }

// ParseAccepted reads CODE:RECORD, which accepts one hold, or CODE, which accepts all holds of that
// kind in one plan. A record may hold colons.
func ParseAccepted(text string) (manifest.Accepted, error) {
	code, record, named := strings.Cut(text, ":")
	if code == "" || named && record == "" {
		return manifest.Accepted{}, Refuse(KindUsage, "flag_value", "--accept is %q and must be CODE or CODE:RECORD", text)
	}
	a := manifest.Accepted{Hold: code, Record: record}
	return a, requireRecord(a)
}

func requireRecord(a manifest.Accepted) error {
	if a.Record != "" || !ByRecord(a.Hold) {
		return nil
	}
	return Refuse(KindUsage, "hold_accepted_by_record",
		"a hold %s must be accepted together with its record, as --accept %s:RECORD", a.Hold, a.Hold)
}

// Accept marks the holds that were accepted, and returns them as they go on record: one by one,
// also where a whole kind was accepted. It refuses an acceptance that meets no hold, or none that
// may be accepted.
func Accept(holds []Hold, requested []manifest.Accepted) ([]manifest.Accepted, error) {
	var accepted []manifest.Accepted
	for _, a := range requested {
		if err := requireRecord(a); err != nil {
			return nil, err
		}
		matched, acceptable := false, false
		for i, h := range holds {
			if h.Code != a.Hold || a.Record != "" && h.Record != a.Record {
				continue
			}
			matched, acceptable = true, acceptable || h.Acceptable
			if h.Acceptable && !h.Accepted {
				holds[i].Accepted = true
				accepted = append(accepted, manifest.Accepted{Hold: h.Code, Record: h.Record, Owner: a.Owner, Reason: a.Reason, Detail: cmp.Or(reason.Of(h.Code).Summary, h.Detail)})
			}
		}
		// Earlier releases raised some notes as holds, and scripts still accept them.
		if entry := reason.Of(a.Hold); !matched && (entry.Conditional || entry.Class == reason.Note) {
			continue
		}
		if !matched {
			return nil, Refuse(KindUsage, "acceptance_without_hold", "--accept names %s, and there is no such hold", Spelled(a))
		}
		if !acceptable {
			return nil, Refuse(KindUsage, "hold_not_acceptable", "the hold %s cannot be accepted", a.Hold)
		}
	}
	return accepted, nil
}

// Spelled is what --accept takes.
func Spelled(a manifest.Accepted) string {
	if a.Record == "" {
		return a.Hold
	}
	return a.Hold + ":" + a.Record
}

// Acceptances are the fewest that accept all standing holds which may be accepted: where several
// are of one kind, the kind.
func Acceptances(holds []Hold) []manifest.Accepted {
	var all []manifest.Accepted
	for _, group := range ByKind(Standing(holds)) {
		switch {
		case !group.Holds[0].Acceptable:
		case len(group.Holds) > 1 && !ByRecord(group.Code):
			all = append(all, manifest.Accepted{Hold: group.Code})
		default:
			for _, h := range group.Holds {
				all = append(all, manifest.Accepted{Hold: h.Code, Record: h.Record})
			}
		}
	}
	return all
}

// Standing returns the holds that nobody accepted.
func Standing(holds []Hold) []Hold {
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool { return h.Accepted })
}

// Unaccepted returns the holds found later that were not accepted for this migration. Over
// files the weight of a hold does not count: what was accepted of them stays so.
func Unaccepted(holds []Hold, accepted []manifest.Accepted, evenUnacceptable bool) []Hold {
	known := map[[2]string]bool{}
	for _, a := range accepted {
		known[[2]string{a.Hold, a.Record}] = true
	}
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool {
		return (h.Acceptable || evenUnacceptable) && known[[2]string{h.Code, h.Record}]
	})
}

package hold

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ByRecord reports whether holds with this code must be accepted one at a time, as CODE:RECORD,
// where RECORD names what the hold concerns.
func ByRecord(code string) bool { return reason.Of(code).ByRecord }

// ParseAccepted parses a value of --accept: CODE:RECORD accepts one hold, and CODE accepts all
// holds with that code in one plan. RECORD is the Todo, file or cursor that the hold concerns, and
// may contain colons.
func ParseAccepted(text string) (manifest.Accepted, error) {
	code, record, named := strings.Cut(text, ":")
	if code == "" || named && record == "" {
		return manifest.Accepted{}, failure.Refuse(failure.KindUsage, "flag_value", "--accept is %q and must be CODE or CODE:RECORD", text)
	}
	a := manifest.Accepted{Hold: code, Record: record}
	return a, checkAcceptanceHasRecord(a)
}

func checkAcceptanceHasRecord(a manifest.Accepted) error {
	if a.Record != "" || !ByRecord(a.Hold) {
		return nil
	}
	return failure.Refuse(failure.KindUsage, "hold_accepted_by_record",
		"the hold %s must be accepted together with its record, as --accept %s:RECORD", a.Hold, a.Hold)
}

// Accept marks the holds that the operator named with --accept as accepted. It returns the acceptances to
// store in the plan and the manifest: one for each hold, even if --accept named only a code. It refuses a
// value of --accept that matches no hold, or matches only holds that cannot be accepted.
//
// Each acceptance carries the code's summary from the error catalogue, or else the hold's detail.
// That text is part of the plan digest.
func Accept(holds []Hold, requested []manifest.Accepted) ([]manifest.Accepted, error) {
	var accepted []manifest.Accepted
	for _, a := range requested {
		if err := checkAcceptanceHasRecord(a); err != nil {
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
		// An operator's script may pass the same --accept everywhere. So ignore an unmatched value if only
		// some hosts or releases raise that hold, or if its code now causes only a note.
		if entry := reason.Of(a.Hold); !matched && (entry.Conditional || entry.Class == reason.Note) {
			continue
		}
		if !matched {
			return nil, failure.Refuse(failure.KindUsage, "acceptance_without_hold",
				"--accept names %s, and there is no such hold", FormatAccepted(a))
		}
		if !acceptable {
			return nil, failure.Refuse(failure.KindUsage, "hold_not_acceptable", "the hold %s cannot be accepted", a.Hold).
				WithRemedy("omit --accept for it; the preview then says how to resolve it")
		}
	}
	return accepted, nil
}

// FormatAccepted formats an acceptance as a value of --accept.
func FormatAccepted(a manifest.Accepted) string {
	if a.Record == "" {
		return a.Hold
	}
	return a.Hold + ":" + a.Record
}

// Acceptances returns the shortest list of --accept values that covers every acceptable hold not
// yet accepted. Several holds with one code are accepted by the code alone, where that is allowed.
func Acceptances(holds []Hold) []manifest.Accepted {
	var all []manifest.Accepted
	for _, group := range ByKind(Blocking(holds)) {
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

// Blocking returns the holds that have not been accepted.
func Blocking(holds []Hold) []Hold {
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool { return h.Accepted })
}

// Unaccepted returns the holds that the stored acceptances do not cover. It is for holds that are found while
// a migration runs. An acceptance normally counts only for a hold that is still acceptable. With
// evenUnacceptable, which is used for Markdown files, it counts for any hold with the same code and record.
func Unaccepted(holds []Hold, accepted []manifest.Accepted, evenUnacceptable bool) []Hold {
	known := map[[2]string]bool{}
	for _, a := range accepted {
		known[[2]string{a.Hold, a.Record}] = true
	}
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool {
		return (h.Acceptable || evenUnacceptable) && known[[2]string{h.Code, h.Record}]
	})
}

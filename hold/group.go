package hold

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/reason"
)

// Group is all holds of one kind that stand alike: all final, all acceptable, or all accepted.
type Group struct {
	Code  string
	Holds []Hold // at least one
}

// ByKind groups holds for people, who want to know what is the matter before where. Groups stand in
// the order of their first holds.
func ByKind(holds []Hold) []Group {
	type groupKey struct {
		code                 string
		acceptable, accepted bool
	}
	var groups []Group
	indexes := map[groupKey]int{}
	for _, h := range holds {
		key := groupKey{h.Code, h.Acceptable, h.Accepted}
		index, known := indexes[key]
		if !known {
			index = len(groups)
			indexes[key], groups = index, append(groups, Group{Code: h.Code})
		}
		groups[index].Holds = append(groups[index].Holds, h)
	}
	return groups
}

// Examples are the records of a group: all of up to two, or how many there are and the first two.
func (g Group) Examples() string {
	var records []string
	for _, h := range g.Holds[:min(len(g.Holds), 2)] {
		records = append(records, h.Record)
	}
	if len(g.Holds) <= 2 {
		return strings.Join(records, ", ")
	}
	return fmt.Sprintf("%d: %s, …", len(g.Holds), strings.Join(records, ", "))
}

// Means is what the holds of a group say, without what only one of them says.
func (g Group) Means() string {
	first := g.Holds[0].Detail
	if !slices.ContainsFunc(g.Holds, func(h Hold) bool { return h.Detail != first }) {
		return first
	}
	return cmp.Or(reason.Of(g.Code).Summary, "for example: "+first)
}

// OncePerRecord keeps the first hold of each code and record.
func OncePerRecord(holds []Hold) []Hold {
	seen := map[[2]string]bool{}
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool {
		key := [2]string{h.Code, h.Record}
		duplicate := seen[key]
		seen[key] = true
		return duplicate
	})
}

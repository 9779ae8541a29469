package hold

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Group is a set of holds with the same code and state: all unacceptable, all acceptable or all
// accepted.
type Group struct {
	Code  string
	Holds []Hold // at least one
}

// ByKind groups holds by code and state, so that a report can name each problem once. The groups
// are in the order of their first holds.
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

// Examples lists the Todos or files that a group's holds concern. For more than two it gives the
// count and the first two.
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

// Means describes a group in one sentence. If all its holds have the same detail, it returns that detail.
// Otherwise it returns the code's summary from the error catalogue or, without one, the first detail as an
// example.
func (g Group) Means() string {
	first := g.Holds[0].Detail
	if !slices.ContainsFunc(g.Holds, func(h Hold) bool { return h.Detail != first }) {
		return first
	}
	return cmp.Or(reason.Of(g.Code).Summary, "for example: "+first)
}

// OncePerRecord removes duplicates: of the holds with the same code that concern the same Todo,
// file or other record, it keeps the first.
func OncePerRecord(holds []Hold) []Hold {
	seen := map[[2]string]bool{}
	return slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool {
		key := [2]string{h.Code, h.Record}
		duplicate := seen[key]
		seen[key] = true
		return duplicate
	})
}

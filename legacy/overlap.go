package legacy

import (
	"math"
	"strings"
)

// findOverlaps reports, for each active lease, the first earlier one that may write the same path.
// Reporting every pair would take quadratic time and space.
func findOverlaps(leases []Lease) (findings []Finding) {
	all, byRepository := newScopeTree(), map[string]*scopeTree{"": newScopeTree()}
	for i, lease := range leases {
		if lease.Status() != "active" {
			continue
		}
		repository := lease.text("write_repository")
		if byRepository[repository] == nil {
			byRepository[repository] = newScopeTree()
		}
		rivals := []*scopeTree{all}
		if repository != "" { // a lease that names no repository may write to any
			rivals = []*scopeTree{byRepository[repository], byRepository[""]}
		}
		var scopes [][]string
		for _, scope := range lease.Scopes() {
			scopes = append(scopes, strings.Split(scope, "/"))
		}
		first := noLease
		for _, scope := range scopes {
			for _, tree := range rivals {
				first = min(first, tree.firstOverlap(scope))
			}
		}
		if first != noLease {
			findings = append(findings, Finding{Code: CodeLeaseOverlap, File: leases[first].File, TodoID: leases[first].TodoID, Key: lease.TodoID,
				Detail: "active leases of two Todos may write the same path; both are carried"})
		}
		for _, scope := range scopes {
			all.add(scope, i)
			byRepository[repository].add(scope, i)
		}
	}
	return findings
}

const noLease = math.MaxInt

// scopeTree is a trie of write scopes by path segment, with the rules of coordination.ScopesOverlap.
// Segments with a wildcard all match alike, so they share the child "*".
type scopeTree struct {
	children map[string]*scopeTree
	below    int // the first lease with a scope at or below this path
	covers   int // the first lease that may write everything below it
}

func newScopeTree() *scopeTree {
	return &scopeTree{children: map[string]*scopeTree{}, below: noLease, covers: noLease}
}

func segmentKey(segment string) string {
	if strings.ContainsAny(segment, "*?[") {
		return "*"
	}
	return segment
}

func (t *scopeTree) add(scope []string, lease int) {
	for _, segment := range scope {
		t.below = min(t.below, lease)
		if segment == "**" {
			break
		}
		key := segmentKey(segment)
		if t.children[key] == nil {
			t.children[key] = newScopeTree()
		}
		t = t.children[key]
	}
	t.below, t.covers = min(t.below, lease), min(t.covers, lease)
}

// firstOverlap returns the first lease with a scope that overlaps this one.
func (t *scopeTree) firstOverlap(scope []string) int {
	switch {
	case t == nil:
		return noLease
	case len(scope) == 0 || scope[0] == "**":
		return t.below
	}
	first := t.covers
	if key := segmentKey(scope[0]); key != "*" {
		return min(first, t.children[key].firstOverlap(scope[1:]), t.children["*"].firstOverlap(scope[1:]))
	}
	for _, child := range t.children {
		first = min(first, child.firstOverlap(scope[1:]))
	}
	return first
}

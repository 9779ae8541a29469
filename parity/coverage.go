package parity

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// eventKindLimit is the maximum number of event kinds in a report.
const eventKindLimit = 256

// countCoverage adds an operation that is equal on all arms, and the kinds of its events, to the coverage.
// An event's kinds are the distinct values of schema_version, kind, event_kind and mutation_kinds.
func (c *comparison) countCoverage(row *authority.Transaction) {
	if row.Cursor <= c.options.Since {
		return
	}
	c.coverage.Operations++
	for event := range canonical.Elements(row.Events) {
		m := canonical.MapOf(event)
		kinds := []string{m.Text("schema_version"), m.Text("kind"), m.Text("event_kind")}
		for kind := range canonical.Elements(m["mutation_kinds"]) {
			if name, err := canonical.ParseString(kind); err == nil {
				kinds = append(kinds, name)
			}
		}
		slices.Sort(kinds)
		for _, kind := range slices.Compact(kinds) {
			c.countEventKind(kind)
		}
	}
}

func (c *comparison) countEventKind(kind string) {
	if kind == "" {
		return
	}
	// A kind already counted under its name needs no escaping.
	if _, met := c.coverage.EventKinds[kind]; !met || kind[0] == '#' {
		kind = jsondiff.Segment(kind)
	}
	if _, known := c.coverage.EventKinds[kind]; known || len(c.coverage.EventKinds) < eventKindLimit {
		c.coverage.EventKinds[kind]++
	}
}

// coverageResult returns the coverage, with the required event kinds that did not occur.
func (c *comparison) coverageResult() CoverageFacts {
	facts := c.coverage
	for _, kind := range c.options.RequireEventKinds {
		if facts.EventKinds[jsondiff.Segment(kind)] == 0 && !slices.Contains(facts.MissingEventKinds, kind) {
			facts.MissingEventKinds = append(facts.MissingEventKinds, kind)
		}
	}
	slices.Sort(facts.MissingEventKinds)
	return facts
}

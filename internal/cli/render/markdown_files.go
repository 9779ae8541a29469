package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// LegacyFacts describes a Goal's Markdown files for JSON output. That output may be shared, so a
// value from a file appears only as its digest. [Findings] shows the value itself.
func LegacyFacts(g *markdown.Goal) map[string]any {
	counts := g.Counts()
	leases := make([]map[string]any, len(g.Leases))
	for i, l := range g.Leases {
		leases[i] = map[string]any{"todo_id": l.TodoID, "status": l.Status(), "owner": l.Owner(), "version": l.Version(), "lease_epoch": l.Epoch()}
	}
	findings := make([]map[string]any, len(g.Findings))
	for i, f := range g.Findings {
		findings[i] = markdownFindingAsJSON(f)
	}
	outside := []map[string]any{}
	for _, row := range g.Outside() {
		outside = append(outside, map[string]any{"todo_id": row.TodoID, "line": row.Line, "status": row.Status})
	}
	return map[string]any{"active": counts.Active, "archived": counts.Archived, "leases": leases, "findings": findings, "outside": outside,
		"clock": g.Clock.UTC().Format(time.RFC3339), "files_digest": g.Files.Digest()}
}

func markdownFindingAsJSON(f markdown.Finding) map[string]any {
	facts := map[string]any{"code": f.Code, "weight": f.Weight.String(), "detail": f.Detail}
	for name, value := range map[string]string{"todo_id": f.TodoID, "file": f.File, "key": f.Key} {
		if value != "" {
			facts[name] = value
		}
	}
	if f.Value != "" {
		facts["value_sha256"] = authority.DigestOf([]byte(f.Value)).String()
	}
	if f.Line > 0 {
		facts["line"] = f.Line
	}
	return facts
}

// Legacy shows how many Todos and leases the Markdown files contain.
func Legacy(g *markdown.Goal) screen.Table {
	counts := g.Counts()
	table := screen.Pairs("Markdown files (the authority)",
		"User Todos", formatCountsByStatus(counts.Active[markdown.RoleUser]),
		"Agent Todos", formatCountsByStatus(counts.Active[markdown.RoleAgent]),
		"Archived", formatCountsByStatus(counts.Archived),
		"Not imported", strconv.Itoa(counts.Outside),
		"Leases", formatCountsByStatus(counts.Leases))
	table.AddDetails("Clock", g.Clock.UTC().Format(time.RFC3339), "Digest", g.Files.Digest().String())
	return table
}

func formatFindingLocation(f markdown.Finding) string {
	place := f.TodoID
	if f.File != "" {
		place += " " + f.File
	}
	if f.Line > 0 {
		place += fmt.Sprintf(" line %d", f.Line)
	}
	if f.Key != "" {
		place += " " + f.Key
	}
	return place
}

func formatCountsByStatus(counts map[string]int) string {
	text := ""
	for _, status := range slices.Sorted(maps.Keys(counts)) {
		text += fmt.Sprintf(", %d %s", counts[status], status)
	}
	return cmp.Or(strings.TrimPrefix(text, ", "), "none")
}

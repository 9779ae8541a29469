package view

import (
	"cmp"
	"fmt"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/side"
)

// fileLabels has words for people, where a file's name in JSON says too little.
var fileLabels = map[string]string{"translation": "revision list", "frozen": "saved Markdown"}

// ManifestCheck shows the result of verifying a manifest. sides is the JSON form of its stores; the table also has its
// other files. problem describes what does not match, and is empty if everything that could be read does.
func ManifestCheck(proof side.ManifestCheck) (sides []map[string]any, table screen.Table, problem string) {
	table.Title = "MANIFEST " + proof.Manifest.MigrationID
	table.Head = []string{"part", "verified prefix", "later rows", "intact", "where"}
	var storeProblem, fileProblem string
	for _, s := range proof.Sides {
		sides = append(sides, sideFacts(s))
		intact := describeIntegrity(s.Problem, s.Pruned, s.Unread)
		if s.Pruned || s.Unread != nil {
			table.Add(s.Side, "", "", intact, s.Where)
			continue
		}
		if s.Problem != "" {
			storeProblem = fmt.Sprintf("the migration's %s, %s, does not match the manifest: %s",
				s.Side, s.Kind.Called(), s.Problem)
		}
		prefix := "none"
		if s.RetainedPrefix != 0 {
			prefix = "1.." + s.RetainedPrefix.String()
		}
		table.Mark(s.Problem != "", s.Side, prefix, fmt.Sprint(s.Later), intact, s.Where)
	}
	for _, f := range proof.Files {
		part := cmp.Or(fileLabels[f.File], f.File)
		table.Mark(f.Problem != "", part, "", "", describeIntegrity(f.Problem, f.Pruned, f.Unread), f.Where)
		if f.Problem != "" {
			fileProblem = cmp.Or(fileProblem, f.Describe()+" does not match the manifest: "+f.Problem)
		}
	}
	// A source in Markdown is read from those files, so it fails when they do.
	return sides, table, cmp.Or(fileProblem, storeProblem)
}

func sideFacts(s side.StoreCheck) map[string]any {
	facts := map[string]any{"side": s.Side, "kind": s.Kind, "where": s.Where,
		"retained_prefix": s.RetainedPrefix.String(), "later_rows": s.Later}
	switch {
	case s.Pruned:
		facts["pruned"] = true
	case s.Unread != nil:
		facts["unread"] = hold.AsRefusal(s.Unread).Reason
	case s.Problem != "":
		facts["problem"] = s.Problem
	}
	return facts
}

func describeIntegrity(problem string, pruned bool, unread error) string {
	switch {
	case pruned:
		return "pruned"
	case unread != nil:
		return "unknown"
	case problem != "":
		return "NO: " + problem
	}
	return "yes"
}

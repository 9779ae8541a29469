package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// fileLabels has words for people, where a file's name in JSON says too little.
var fileLabels = map[string]string{"translation": "revision list", "frozen": "saved Markdown"}

// ManifestCheck shows the result of verifying a manifest. sides is the JSON form of its stores. The table has the
// stores and files that are pruned, unread or changed. problem describes what does not match, and is empty if
// everything that could be read does.
func ManifestCheck(proof storeops.ManifestCheck) (sides []map[string]any, table screen.Table, problem string) {
	problem = describeMismatch(proof)
	table.Title = "Stores and files of " + proof.Manifest.GoalID
	add := func(part, where, cause string, isPruned bool, unread error) {
		switch label := human.Label(part); {
		case isPruned:
			table.Add(label, "pruned")
		case unread != nil:
			table.Add(label, "not read: "+where)
		case cause == "":
		case strings.HasSuffix(problem, cause): // the error gives it
			table.Mark(true, label, "does not match: "+where)
		default:
			table.Mark(true, label, "does not match: "+where+": "+cause)
		}
	}
	for _, s := range proof.Sides {
		sides = append(sides, sideFacts(s))
		add(s.Side, s.Where, s.Problem, s.Pruned, s.Unread)
	}
	for _, f := range proof.Files {
		add(cmp.Or(fileLabels[f.File], f.File), f.Where, f.Problem, f.Pruned, f.Unread)
	}
	return sides, table, problem
}

// describeMismatch prefers a file to a store: a source in Markdown is read from those files, and fails when they do.
func describeMismatch(proof storeops.ManifestCheck) (problem string) {
	for _, f := range proof.Files {
		if f.Problem != "" {
			return f.Describe() + " does not match the manifest: " + f.Problem
		}
	}
	for _, s := range proof.Sides {
		if s.Problem != "" && !s.Pruned && s.Unread == nil {
			problem = fmt.Sprintf("the migration's %s, %s, does not match the manifest: %s",
				s.Side, s.Kind.Called(), s.Problem)
		}
	}
	return problem
}

func sideFacts(s storeops.StoreCheck) map[string]any {
	facts := map[string]any{"side": s.Side, "kind": s.Kind, "where": s.Where,
		"retained_prefix": s.RetainedPrefix.String(), "later_rows": s.Later}
	switch {
	case s.Pruned:
		facts["pruned"] = true
	case s.Unread != nil:
		facts["unread"] = failure.AsRefusal(s.Unread).Reason
	case s.Problem != "":
		facts["problem"] = s.Problem
	}
	return facts
}

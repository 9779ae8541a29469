package render

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// orientManifest makes the store of an export its source. The phase stays the stored one, as in the command's result.
func orientManifest(m *manifest.Manifest) *manifest.Manifest {
	shown := *records.AsMigration(m)
	shown.Phase = m.Phase
	return &shown
}

// MigrationFacts is the JSON form of [Migration].
func MigrationFacts(m *manifest.Manifest) map[string]any {
	m = orientManifest(m)
	facts := map[string]any{"migration_id": m.MigrationID, "phase": m.Phase, "source": m.Source, "target": m.Target, "steps": len(m.Steps)}
	if m.Intent != nil {
		facts["intent"] = m.Intent
	}
	if m.Following != nil {
		facts["following"] = m.Following
	}
	if m.Fence != nil {
		facts["fence"] = m.Fence
	}
	if m.Promotion != nil {
		facts["promotion"] = m.Promotion
	}
	if len(m.Incidents) > 0 {
		facts["incidents"] = m.Incidents
	}
	return facts
}

// Migration summarizes the manifest of a migration.
func Migration(s health.Status) screen.Table {
	m := orientManifest(s.Manifest)
	table := screen.Pairs("Migration "+m.MigrationID, "State", s.State, "Phase", string(m.Phase),
		"Source", describeManifestStore(m.Source), "Target", describeManifestStore(m.Target))
	if m.Intent != nil {
		table.Mark(true, "Unfinished", m.Intent.Command+", operation "+m.Intent.OperationID)
	}
	if f := m.Following; f != nil {
		table.Add("Followed", "since cursor "+f.Since.String()+", "+f.At.Format(human.TimeLayout))
	}
	if m.Fence != nil {
		table.Add("Fence", m.Fence.ID)
		for _, p := range m.Fence.Probes {
			verdict := "refused a writer"
			if !p.Refused {
				verdict = "FAILED TO REFUSE A WRITER"
			}
			table.Mark(!p.Refused, "Fence check", verdict+" on "+p.Arm+" ("+p.By+": "+p.Answer+")")
		}
	}
	if p := m.Promotion; p != nil {
		table.Add("Downtime", fmt.Sprintf("%d ms", p.StallMillis))
	}
	for _, i := range m.Incidents {
		table.Mark(true, "Incident", i.Code+": "+i.Detail)
	}
	return table
}

func describeManifestStore(b manifest.Binding) string {
	text := cmp.Or(string(b.Identity), string(b.Kind))
	if b.Cursor != 0 {
		text += " through cursor " + b.Cursor.String()
	}
	return text
}

// VerifiedSteps lists the completed steps of a migration, with the cursor and digest that each step
// verified.
func VerifiedSteps(m *manifest.Manifest) screen.Table {
	table := screen.Table{Title: "Completed steps", Head: []string{"step", "operation", "phase", "verified"}}
	for _, s := range m.Steps {
		var verified []string
		if cursor := cmp.Or(s.Facts["cursor"], s.Facts["copied_through"]); cursor != "" {
			verified = append(verified, "cursor "+cursor)
		}
		if digest := s.Facts["logical_digest"]; digest != "" {
			verified = append(verified, "logical digest "+shortDigest(digest))
		}
		table.Add(s.Command, s.OperationID, string(s.Phase), strings.Join(verified, ", "))
	}
	return table
}

// shortDigest abbreviates a digest to a prefix that is long enough to tell it from others.
func shortDigest(digest string) string { return digest[:min(12, len(digest))] }

// Accepted shows which holds were accepted, by whom and why.
func Accepted(m *manifest.Manifest) screen.Table {
	table := screen.Table{Title: "accepted holds"}
	for _, h := range m.Accepted {
		if h.Hold == hold.WritersRunning { // it is answered, not accepted
			table.Add(screen.Coded(h.Owner+" "+history.WritersStopped, h.Hold))
			continue
		}
		table.Add(fmt.Sprintf("%s (%s). Accepted by %s: %s", codeWithMeaning(h.Hold), h.Record, h.Owner, h.Reason))
	}
	return table
}

package rehearsal

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Read reads a rehearsal's result file, for a promotion that requires one. It returns nil for an empty
// path.
func Read(path string) (*hold.Rehearsed, error) {
	if path == "" {
		return nil, nil
	}
	text, err := system.ReadFile(path)
	if err != nil {
		return nil, failure.Unreachable("rehearsal_unreachable", "the result of the rehearsal cannot be read", err)
	}
	if err := manifest.CheckFormat(filepath.Base(path), text, evidence.RehearsalSchemaV3); err != nil {
		return nil, err
	}
	r, err := evidence.DecodeRehearsal(text)
	if err != nil {
		return nil, &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   "rehearsal_invalid",
			Err:      err,
			Sentence: filepath.Base(path) + " is no result of a rehearsal, or was edited",
		}
	}
	return &hold.Rehearsed{
		Digest:       authority.DigestOf(text),
		Passed:       r.Result == evidence.Passed,
		FinishedAt:   r.FinishedAt,
		Program:      r.Environment.Build(),
		GoalID:       r.GoalID,
		Kind:         r.Plan.SourceKind,
		Identity:     r.Plan.SourceIdentity,
		Cursor:       r.Plan.Cursor,
		Revision:     r.Plan.Revision,
		Targets:      r.Plan.Targets,
		LoopX:        r.Environment.LoopX,
		HandoffMode:  r.Plan.HandoffMode,
		ServerFormat: findServerFormat(r),
		Changes:      findings.SummarizeChanges(r),
		ChangeLabel:  findings.ChangeLabel(r.Plan.SourceKind),
	}, nil
}

func findServerFormat(r *evidence.Rehearsal) authority.Format {
	for _, a := range r.Arms {
		if a.Kind == authority.KindPostgreSQL {
			return a.Format
		}
	}
	return ""
}

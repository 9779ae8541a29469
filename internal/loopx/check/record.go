package check

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	recordFile   = "loopx-check.json"
	recordSchema = "loopx_migrate_loopx_check_v1"
)

// Record is this host's latest check of a Goal with LoopX.
type Record struct {
	SchemaVersion string         `json:"schema_version"`
	Installation  string         `json:"installation_sha256"`
	Node          string         `json:"node"`
	Store         authority.Kind `json:"store"`
	At            time.Time      `json:"at"`
	Passed        bool           `json:"passed"`
	Release       loopx.Release  `json:"release"`
	Reason        string         `json:"reason_code,omitempty"`
	Summary       string         `json:"summary"`
}

func (c Checker) recordPath() string { return filepath.Join(c.Goal.Folder.Dir(), recordFile) }

// Save records a check that passed or failed.
func (c Checker) Save(ctx context.Context, store authority.Kind, report *loopx.Report) error {
	text, err := manifest.Encode(Record{recordSchema, c.Installation.Fingerprint(ctx), c.Installation.Node(ctx).Version, store,
		report.CheckedAt, !report.Unusable(), c.Release, report.Reason, report.Summary})
	if err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(c.Goal.Folder.Dir(), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(c.recordPath(), 0o600, append(text, '\n'))
}

// Recorded returns the latest check if this installation made it, and otherwise nil.
func (c Checker) Recorded(ctx context.Context) (*Record, error) {
	text, err := system.ReadFile(c.recordPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var r Record
	if err := json.Unmarshal(text, &r); err != nil || r.SchemaVersion != recordSchema {
		return nil, errors.New(recordFile + " is damaged, or of a newer format")
	}
	if r.Installation != c.Installation.Fingerprint(ctx) {
		return nil, nil
	}
	return &r, nil
}

package check

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const recordFile = "loopx-check.json"

var recordFormat = versioned.Format{Schema: "loopx_migrate_loopx_check_v1", Encoding: versioned.Canonical}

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
	return recordFormat.Write(c.recordPath(), Record{recordFormat.Schema, c.Installation.Fingerprint(ctx), c.Installation.Node(ctx).Version, store,
		report.CheckedAt, !report.Unusable(), c.Release, report.Reason, report.Summary})
}

// Recorded returns the latest check if this installation made it, and otherwise nil.
func (c Checker) Recorded(ctx context.Context) (*Record, error) {
	var r Record
	err := recordFormat.Read(c.recordPath(), &r)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if r.Installation != c.Installation.Fingerprint(ctx) {
		return nil, nil
	}
	return &r, nil
}

var noTurnFormat = versioned.Format{Schema: "loopx_migrate_no_turn_v1", Encoding: versioned.Canonical}

// NoTurnRecord says that LoopX gave no turn when this host last asked. It is kept apart from the Record, because the
// fault is the Goal's: no check has failed, and it outlasts an upgrade of LoopX.
type NoTurnRecord struct {
	SchemaVersion string         `json:"schema_version"`
	Store         authority.Kind `json:"store"`
	At            time.Time      `json:"at"`
	Summary       string         `json:"summary"`
}

func (c Checker) noTurnPath() string { return filepath.Join(c.Goal.Folder.Dir(), "loopx-no-turn.json") }

// SaveTurn records a refused turn. It removes that record once a check has passed without such a refusal.
func (c Checker) SaveTurn(store authority.Kind, report *loopx.Report) error {
	path := c.noTurnPath()
	switch {
	case report.Turn.Refusal != "":
		return noTurnFormat.Write(path, NoTurnRecord{noTurnFormat.Schema, store, report.CheckedAt, report.Turn.Refusal})
	case report.Passed() && pathname.Exists(path):
		return atomicfile.Remove(path)
	}
	return nil
}

// RecordedNoTurn returns the record of a refused turn, or nil if there is none. One that was made in a store does
// not count for Markdown files, to which LoopX applies fewer rules.
func (c Checker) RecordedNoTurn(store authority.Kind) (*NoTurnRecord, error) {
	var r NoTurnRecord
	err := noTurnFormat.Read(c.noTurnPath(), &r)
	if errors.Is(err, fs.ErrNotExist) || err == nil && store == authority.KindLegacy && r.Store != store {
		return nil, nil
	}
	return &r, err
}

package main

import (
	"context"
	"runtime"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/internal/system/build"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) versionCommand() *command {
	return &command{
		Name:          "version",
		Usage:         "print the version and the supported formats",
		Action:        e.newAction(e.version),
		ChangesNoGoal: true,
	}
}

// What this build reads and writes, and between which kinds of stores it moves a Goal.
var (
	formatsRead = []string{
		string(authority.FormatLegacy),
		string(authority.FormatFileV0),
		string(authority.FormatFileV1),
		string(authority.FormatSQLiteV2),
		string(pgstore.FormatV0),
		string(pgstore.FormatV1),
		string(authority.FormatNoKV),
	}
	migratableKinds = []string{string(authority.KindLegacy), string(authority.KindFile), string(authority.KindSQLite), string(authority.KindPostgreSQL)}
)

// version describes this build, including whether LoopX accepts the SQLite version that is linked in. A test
// fails for a build whose SQLite it does not accept.
func (e *env) version(_ context.Context, _ *cli.Context, _ globals) (*output.Answer, error) {
	linked := sqlitestore.Version()
	version, revision := build.Version()
	admitted := sqlitestore.AdmittedByLoopX(linked.Version)
	a := &output.Answer{Status: output.Done}
	a.Fact("version", version, "vcs_revision", revision, "go", runtime.Version(),
		"platform", runtime.GOOS+"/"+runtime.GOARCH,
		"sqlite", map[string]any{"version": linked.Version, "source_id": linked.SourceID, "admitted_by_loopx": admitted})
	a.Fact("formats", map[string]any{
		"reads":    formatsRead,
		"writes":   formatsRead,
		"migrates": migratableKinds,
		"manifest": manifest.SchemaVersion,
		"plan":     cutover.PlanSchema,
		"result":   output.Schema,
	})
	admittance := "LoopX admits it"
	if !admitted {
		admittance = "LoopX does not admit it"
	}
	a.Show(screen.Pairs("loopx-migrate "+version, "Revision", revision,
		"Go", runtime.Version()+" "+runtime.GOOS+"/"+runtime.GOARCH, "SQLite", linked.Version+", "+admittance,
		"Formats", strings.Join(formatsRead, ", "), "Stores", "Markdown files, JSON journal, SQLite, PostgreSQL"))
	return a, nil
}

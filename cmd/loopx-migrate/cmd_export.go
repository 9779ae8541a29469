package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/moment"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// archiveScheme is the prefix that names an archive in place of a store's URL.
const archiveScheme = "archive:"

func (e *env) exportCommand() *command {
	return &command{
		Name:  "export",
		Usage: "back up or hand over a Goal, or copy its history",
		Description: "--to backup:FILE writes everything that restore needs. backup:FOLDER picks a dated name in the folder,\n" +
			"and backup:- writes to standard output. The other targets take the history alone:\n" +
			"--to DIR writes DIR/GOAL-CURSOR.archive.jsonl; --to archive:FILE names the file;\n" +
			"--to sqlite:FILE, journal:FILE.json or nokv:WORKBENCH copies into another store. --from is the authority when it is not given.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{
				Name:     "to",
				Category: argparse.Destination,
				Usage:    "backup:FILE, archive:FILE, a folder or a store's `URL`",
			},
			&cli.BoolFlag{
				Name:  "hand-over",
				Usage: "with backup:FILE: also retire the Goal here, to move it to another machine",
			},
			allFlag(),
			&cli.StringFlag{Name: "from", Usage: "the `STORE`; by default the authority"},
			&cli.StringFlag{Name: "through", Usage: "the `CURSOR` that the preview recorded"},
		}, executeFlags()...),
		Action: e.newMutatingAction(e.export),

		ActionForAll:       e.exportAll,
		ReadsWithHookLogin: true,
		WaitsBriefly:       true,
		WritesBackup:       true,
	}
}

func (e *env) export(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	to := c.String("to")
	if to == "" {
		return nil, usageError("target_required", "export needs --to: backup:FILE, archive:FILE, a folder or a store's URL")
	}
	if file, is := strings.CutPrefix(to, backupScheme); is {
		return e.exportBackup(ctx, c, g, r, file)
	}
	if r.HandOver {
		return nil, usageError("flag_without_effect", "--hand-over needs --to backup:FILE; an archive lacks the prose, agents and run history")
	}
	if to == backup.Stdio || to == archiveScheme+backup.Stdio {
		return nil, usageError("flag_value", "only a backup can be written to standard output: give --to backup:-")
	}
	g, err := e.selectGoalOfStores(ctx, g, c.String("from"))
	if err != nil {
		return e.resultAnswer(r, cutover.Result{}), err
	}
	if c.String("from") != "" {
		return e.exportHistory(ctx, c, g, r)
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return nil, err
	}
	if kind, isOwn := parseOwnStore(to); isOwn {
		a, refusal := e.refuseCopyToOwnStore(ctx, g, kind)
		_, noSource := e.resolveExportSource(ctx, g, "")
		return a, cmp.Or(noSource, refusal)
	}
	// A copy is pinned to its store and may be partly written, so it is not repeated after a move.
	began := moment.Note(flow.Place)
	a, err := e.exportHistory(ctx, c, g, r)
	if busy := began.Explain(err); busy != nil {
		return nil, busy
	}
	return a, err
}

// exportHistory copies a store's history into an archive or another store.
func (e *env) exportHistory(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	to := c.String("to")
	from, err := e.resolveExportSource(ctx, g, c.String("from"))
	if err != nil {
		return nil, err
	}
	if isStoreURL(to) {
		g.tenant = cmp.Or(from.Tenant, g.tenant)
		source := cmp.Or(c.String("from"), from.Server, string(from.Kind)+":"+from.Path)
		a, err := e.copyWithoutMigration(ctx, g, r, source, to)
		e.abridge(a)
		return a, err
	}
	flow := e.flowWithoutMigration()
	path, err := archivePath(ctx, flow, from, to)
	if err != nil {
		return e.adviseBackupFile(to, err), err
	}
	if err := e.checkGrant(ctx, g, r); err != nil {
		return nil, err
	}
	result, err := flow.ExportArchive(ctx, r, from, path)
	a := e.resultAnswer(r, result)
	if len(a.Ways) > 0 { // the printed command names the stores as they were typed
		locations := append(cmdline.Each("from", c.String("from")), cmdline.Separate("to", archiveScheme+path))
		a.InsertFlags(cmdline.Spell(locations))
	}
	if a.Status == output.Done {
		commits := human.Count(fact.Cursor(result.Facts), "commit")
		a.Sentence = "Archived " + commits + " of " + from.Goal + ", and read the file back to its last line."
	}
	e.abridge(a)
	return a, err
}

// adviseBackupFile advises a backup to the file that --to names without a prefix. It returns nil for any other error.
func (e *env) adviseBackupFile(to string, err error) *output.Answer {
	if filepath.Ext(to) == "" || failure.AsRefusal(err).Reason != "folder_missing" {
		return nil
	}
	return &output.Answer{Next: e.retry().Without("to", "from").With(cmdline.Attached("to", backupScheme+to)).Argv()}
}

func isStoreURL(to string) bool {
	scheme, _, found := strings.Cut(to, ":")
	if _, named := storename.Parse(to); named && !found {
		info, err := os.Stat(to)
		return err != nil || !info.IsDir() // an existing folder of that name receives an archive
	}
	return found && scheme != "archive" && !strings.ContainsAny(scheme, "/.")
}

// parseOwnStore returns the kind of store in the runtime root that --to names without a path. An existing folder of
// that name receives an archive instead.
func parseOwnStore(to string) (kind authority.Kind, isOwn bool) {
	kind, isNamed := storename.ParseKind(to)
	if kind == authority.KindLegacy {
		return kind, !pathname.Exists(to)
	}
	return kind, isNamed && kind != authority.KindPostgreSQL && isStoreURL(to)
}

// resolveExportSource returns the store that url names, or the Goal's authority if url is empty.
func (e *env) resolveExportSource(ctx context.Context, g globals, url string) (driver.Ref, error) {
	if url != "" {
		return e.resolveStoreURL(g, url)
	}
	flow, err := e.openFlow(g)
	if err != nil {
		return driver.Ref{}, err
	}
	status, err := flow.Status(ctx)
	if err != nil {
		return driver.Ref{}, err
	}
	if status.Verdict.Blocked {
		return driver.Ref{}, failure.Refuse(failure.KindRefused, "no_store_is_authority",
			"no store is the authority now: %s", status.Verdict.Detail).
			WithRemedy("name a store with --from, or follow `status` until the Goal takes writes again")
	}
	if status.Verdict.Kind == authority.KindLegacy {
		return driver.Ref{}, failure.Refuse(failure.KindRefused, "no_store_is_authority",
			"the Goal is in Markdown files, which have no history to copy").
			WithRemedy("to back up the files, give --to backup:FILE")
	}
	if loss := failure.AsRefusal(status.Health.Err()); loss.Reason == hold.CommitsMissing {
		e.warnAlways("This copy of the history lacks work: " + loss.Sentence + ".")
	}
	if status.Verdict.Kind == authority.KindPostgreSQL {
		return flow.Goal().Live(storeops.LocateInServer(flow.Goal(), status.Manifest), driver.AccessReadOnly), nil
	}
	return e.resolveStoreURL(g, string(status.Verdict.Kind)+":")
}

// archivePath returns the file to write an archive to. If to is a folder, the file is named after the Goal
// and its last cursor.
func archivePath(ctx context.Context, flow *cutover.Flow, from driver.Ref, to string) (string, error) {
	path, named := strings.CutPrefix(to, archiveScheme)
	path, err := filepath.Abs(path)
	if err != nil || named {
		return path, err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return "", missingArchiveFolderError(to)
	}
	head, err := storeops.Query(ctx, flow.Stores, from, authority.History.Load)
	if err != nil {
		return "", err
	}
	return filepath.Join(path, from.Goal+"-"+head.Cursor.String()+".archive.jsonl"), nil
}

// missingArchiveFolderError refuses a --to that has no prefix and is no folder. A name with an extension was probably
// meant as the backup's file.
func missingArchiveFolderError(to string) error {
	if filepath.Ext(to) == "" {
		return failure.Refuse(failure.KindRefused, "folder_missing", "the folder %s does not exist", to).
			WithRemedy(backup.MissingFolderRemedy)
	}
	return failure.Refuse(failure.KindRefused, "folder_missing", "--to %s is no folder, and does not say what kind of file to write", to).
		WithRemedy("give backup:FILE for the whole Goal, or archive:FILE for its history alone")
}

// verifyArchive verifies an archive. No Goal need be selected, because the archive names its own.
func (e *env) verifyArchive(ctx context.Context, path, tenant string) (a *output.Answer, err error) {
	archive, err := export.OpenArchive(path)
	if err != nil {
		return nil, err
	}
	archive.Tenant = tenant
	defer func() { err = errors.Join(err, archive.Close()) }()
	seal, err := archive.Verify(ctx)
	if err != nil {
		return nil, err
	}
	a = &output.Answer{Status: output.Done}
	leadWith(a, "Verified every line of the archive of "+archive.Header().Goal+".")
	facts := map[string]any{
		"kind":           "archive",
		"verified":       true,
		"goal_id":        archive.Header().Goal,
		"archive_sha256": seal.SHA256.String(),
	}
	render.LineageFacts(facts, seal.Lineage)
	a.Fact("store", facts)
	t := withoutDetails(render.Lineage("", "", seal.Lineage))
	t.Add("Seal", seal.SHA256.String())
	a.Show(t)
	return a, nil
}

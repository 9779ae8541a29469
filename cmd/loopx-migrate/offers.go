package main

import (
	"context"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/storename"
	"github.com/loopx-project/loopx-migrate/internal/wording"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
	"github.com/loopx-project/loopx-migrate/view"
)

// offerInstall offers pg install if a preview failed on a database that was never prepared.
// It returns the preview to continue with.
func (d *dialog) offerInstall(ctx context.Context, s *subcommand, preview *answer.Answer, to string) (*answer.Answer, error) {
	if preview.Refusal == nil || preview.Refusal.Kind == hold.KindUsage || len(holdsOf(preview)) > 0 {
		return preview, nil
	}
	url, _ := storename.URL(to, s.parent.globals.postgres)
	if !needsInstall(ctx, url, preview.Refusal) {
		return preview, nil
	}
	install := s.with("pg", "install")
	install.given = append(withoutFlags(s.given, "postgres"), "--postgres="+url)
	sql := install.run(ctx)
	if !canExecute(sql) {
		return sql, nil
	}
	d.say("This database is not prepared for Goals. pg install creates LoopX's tables and the fence there. " +
		"To read its SQL first, or to name separate roles, answer no and run pg install yourself.")
	if err := d.agree(ctx, wording.Question(sql.Command)); err != nil {
		return nil, err
	}
	if done := install.execute(ctx, sql); done.Refusal != nil {
		return done, nil
	}
	d.effect = "The database was prepared, and the Goal was not changed."
	return s.run(ctx), nil
}

func needsInstall(ctx context.Context, url string, refusal *hold.Refusal) bool {
	if at, err := store.Parse(url); err != nil || at.Server == "" {
		return false
	}
	if refusal.Reason == "loopx_migrate_not_installed" {
		return true
	}
	identity, err := pgstore.InstalledIdentity(ctx, pgstore.Server{DSN: url})
	return err == nil && identity == ""
}

// offerRehearsal offers the rehearsal that a plan lacks, and adds its result to the command.
// It returns nil if none was run.
func (d *dialog) offerRehearsal(ctx context.Context, s *subcommand, plan cutover.Plan) (*answer.Answer, error) {
	if plan.Command != cutover.CommandCutover {
		return nil, nil // a frozen Goal cannot be rehearsed
	}
	if yes, err := d.prompt.confirm(ctx, "Rehearse the move on a disposable copy first?"); !yes {
		return nil, err
	}
	result := filepath.Join(os.TempDir(), "loopx-rehearsal-"+plan.OperationID+".json")
	a := s.with("rehearse", "--arms="+string(plan.Target.Kind), "--out="+result).run(ctx)
	switch {
	case a.Refusal == nil:
		d.write("The rehearsal passed. Its result is in " + screen.Clean(result) + "\n")
		s.add("--rehearsal=" + result)
	case a.Refusal.Reason == "server_programs_missing":
		d.say(view.Sentence(a.Refusal.Sentence))
		a = nil
	}
	d.say("")
	return a, nil
}

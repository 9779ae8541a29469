package main

import (
	"cmp"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// showDatabase adds a row that names the PostgreSQL database of a preview or result, if it has one. The row is for the
// terminal only: plans and evidence may be shared, and so have no addresses.
func (e *env) showDatabase(a *output.Answer, flow *cutover.Flow, r request.Request, result cutover.Result) {
	if !render.IsStage(r.Command) && r.Command != request.CommandAdopt { // only these fall back to no other login
		return
	}
	if tenant := findTenantOfResult(flow, r, result); tenant == "" || tenant == storename.ServiceTenant {
		return
	}
	url, _ := e.commandFormatter().Served()
	e.outcome.Database = pgurl.Resolve(cmp.Or(r.To.Server, url)).String()
	if e.declared.BeginsMigration && e.outcome.Plan().Target.Tenant != "" {
		e.outcome.TargetServer = cmp.Or(r.To.Server, url)
	}
	insertDatabaseRow(a, render.Database(e.outcome.Database, result))
}

// showDatabaseToGiveUp is showDatabase for a restore, whose hold names only a tenant.
func showDatabaseToGiveUp(a *output.Answer, flow *cutover.Flow, server manifest.Binding, p *cutover.Plan) {
	isLoss := func(h hold.Hold) bool { return h.Code == reason.ServerLost }
	if p == nil || !slices.ContainsFunc(p.Holds, isLoss) || len(a.Tables) == 0 {
		return
	}
	if name := reconcile.NameDatabase(flow.Goal(), server); name != "" {
		a.Tables[0].Rows = slices.Concat(screen.Pairs("", "Database", name).Rows, a.Tables[0].Rows)
	}
}

func findTenantOfResult(flow *cutover.Flow, r request.Request, result cutover.Result) string {
	if p := result.Plan; p != nil {
		return cmp.Or(p.Target.Tenant, p.Source.Tenant, r.To.Tenant)
	}
	if result.Status != output.Done { // a failure names its server itself, and a replay has used none
		return ""
	}
	snap, _ := flow.Folder.Load() // the Goal's health reports this error
	if result.MigrationID != "" && (snap.Manifest == nil || snap.Manifest.MigrationID != result.MigrationID) {
		snap, _ = flow.Folder.LoadClosed(result.MigrationID) // an abort reinstates the previous migration
	}
	if m := snap.Manifest; m != nil && m.MigrationID == result.MigrationID {
		return cmp.Or(m.Target.Tenant, m.Source.Tenant, r.To.Tenant)
	}
	return r.To.Tenant
}

// insertDatabaseRow puts the row above a preview's tenant, or above a result's facts.
func insertDatabaseRow(a *output.Answer, database cutover.Note) {
	added := screen.Pairs("", database.Label, database.Text)
	for i, t := range a.Tables {
		if at := slices.IndexFunc(t.Rows, func(row screen.Row) bool { return row.Cells[0] == human.TenantLabel }); at >= 0 {
			a.Tables[i].Rows = slices.Insert(t.Rows, at, added.Rows...)
			return
		}
	}
	if i := slices.IndexFunc(a.Tables, func(t screen.Table) bool { return t.Title == "" && t.Head == nil }); i >= 0 {
		a.Tables[i].Rows = slices.Insert(a.Tables[i].Rows, 0, added.Rows...)
		return
	}
	a.Show(added)
}

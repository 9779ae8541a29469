package rehearsal

import (
	"cmp"
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/loopx/storecheck"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Reasons for a gap that are known before the arms are made.
const (
	givenServerGetsNoSchema = "LoopX may install it only in a private server, and another server was given"
	systemLacksGateway      = "LoopX opens PostgreSQL through the gateway, which does not run on this system"
)

var uncheckedLoopX = evidence.NotChecked{
	What:     notchecked.LoopX,
	Why:      "no LoopX or no registry was found, or the checks were switched off",
	Kind:     evidence.UncheckedLoopX,
	Required: true,
}

// refuseKnownGap ends a strict rehearsal that cannot check all that it must, before it makes the arms.
func (r *run) refuseKnownGap(ctx context.Context) (err error) {
	if !r.Strict || findings.First(r.report.Verdicts) != nil { // a difference matters more than a gap
		return nil
	}
	if r.sessions.local == nil { // it shows where LoopX's code is
		if r.sessions.local, err = r.startSession(ctx, nil); err != nil {
			return err
		}
	}
	for _, kind := range append([]authority.Kind{r.kind}, r.Arms...) {
		if gap := r.predictGap(kind); gap.Required {
			return findings.RefuseKnownGap(gap, r.givenServer(), reason.Options(ctx))
		}
	}
	return nil
}

// givenServer returns the URL of the server for the copies, or "" if there is none or it is a private one.
func (r *run) givenServer() string {
	if r.Server == nil || r.Server.private {
		return ""
	}
	return r.Server.URL
}

// predictGap returns what LoopX cannot check on the arm of a kind, or the zero value.
func (r *run) predictGap(kind authority.Kind) evidence.NotChecked {
	switch {
	case kind == authority.KindLegacy:
		return evidence.NotChecked{}
	case !fence.Selects(kind):
		return describeUncheckedWork(string(kind), "LoopX cannot open this store", required)
	case kind == authority.KindPostgreSQL && gateway.Supported() != nil:
		return describeUncheckedWork(string(kind), systemLacksGateway, required)
	}
	missing := storecheck.WhyCodeIsMissing(r.sessions.local.Package, kind)
	if why := cmp.Or(r.whyStoreCodeCannotRun(kind), missing); why != "" {
		return r.describeUncheckedStoreCode(kind, why)
	}
	if kind == authority.KindPostgreSQL && r.givenServer() != "" {
		return r.describeUncheckedSchema(givenServerGetsNoSchema)
	}
	return evidence.NotChecked{}
}

func (r *run) describeUncheckedStoreCode(kind authority.Kind, why string) evidence.NotChecked {
	return evidence.NotChecked{
		What:     "LoopX's store code on arm " + string(kind),
		Why:      why,
		Kind:     evidence.UncheckedStoreCode,
		Arm:      string(kind),
		Required: kind != authority.KindPostgreSQL || !r.lacksAdapterByDesign(),
	}
}

func (r *run) describeUncheckedSchema(why string) evidence.NotChecked {
	return evidence.NotChecked{
		What:     "LoopX's PostgreSQL schema",
		Why:      why,
		Kind:     evidence.UncheckedSchema,
		Required: !r.lacksAdapterByDesign(),
	}
}

// lacksAdapterByDesign reports whether LoopX no longer publishes its PostgreSQL adapter. The check of the gateway is
// then required in its place.
func (r *run) lacksAdapterByDesign() bool {
	code := r.sessions.local.Package
	isAbsent := code != "" && storecheck.WhyCodeIsMissing(code, authority.KindPostgreSQL) != ""
	return isAbsent && r.program.Release.MayLackPostgreSQLStore()
}

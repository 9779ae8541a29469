package cutover_test

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// otherPlanDigest is well-formed, but matches no plan.
const otherPlanDigest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"

func requestToSQLite(command string) cutover.Request {
	return cutover.Request{Command: command, To: cutover.Target{Kind: authority.KindSQLite}}
}

// requestToServer returns a request that targets the rig's server, and accepts the holds that this always has.
func requestToServer(r *rig, command string) cutover.Request {
	request := cutover.Request{
		Command: command,
		To:      cutover.Target{Kind: authority.KindPostgreSQL, Server: r.flow.Server, Tenant: tenant},
		Accept:  []manifest.Accepted{acceptedByOps("needs_service_runtime", tenant, "the service runtime is there")},
	}
	if command == cutover.CommandCutover {
		request.Accept = append(request.Accept, acceptMissingRehearsal()...)
	}
	return request
}

func freezeToSQLite() cutover.Request { return requestToSQLite(cutover.CommandFreeze) }

func freezeToFile() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}
}

func freezeMarkdown() cutover.Request {
	request := freezeToSQLite()
	request.WritersStopped = true
	return request
}

func cutoverTo(kind authority.Kind) cutover.Request {
	return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: kind}, MaxStall: time.Minute}
}

// cutoverAccepting returns a cutover to SQLite that accepts the holds with these codes.
func cutoverAccepting(codes ...string) cutover.Request {
	request := requestToSQLite(cutover.CommandCutover)
	for _, code := range codes {
		request.Accept = append(request.Accept, acceptedByOps(code, "", "known"))
	}
	return request
}

func rollbackRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRollback} }

// rollbackToMarkdown returns a rollback that accepts the two holds of every rollback to Markdown, and more.
func rollbackToMarkdown(more ...manifest.Accepted) cutover.Request {
	request := rollbackRequest()
	request.Accept = []manifest.Accepted{
		acceptedByOps("receipts_not_replayable", markdownGoal, "known"),
		acceptedByOps("legacy_read_only_in_loopx_2_1", markdownGoal, "known"),
	}
	request.Accept = append(request.Accept, more...)
	return request
}

func rebindRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRebind} }

func upgradeHeadRequest(store authority.Identity) cutover.Request {
	return cutover.Request{Command: cutover.CommandUpgradeHead, Store: store}
}

// acceptMissingRehearsal allows a promotion to a server without a rehearsal.
func acceptMissingRehearsal() []manifest.Accepted {
	return []manifest.Accepted{acceptedByOps(hold.RehearsalMissing, "postgresql", "it is a test")}
}

// addAcceptances makes a request accept the holds, and returns their codes.
func addAcceptances(request *cutover.Request, holds []hold.Hold, reason string) (codes []string) {
	for _, h := range holds {
		request.Accept = append(request.Accept, acceptedByOps(h.Code, h.Record, reason))
		codes = append(codes, h.Code)
	}
	return codes
}

func acceptedByOps(code, record, reason string) manifest.Accepted {
	return manifest.Accepted{Hold: code, Record: record, Owner: "ops", Reason: reason}
}

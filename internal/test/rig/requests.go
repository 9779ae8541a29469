package rig

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// OtherPlanDigest is well-formed, but matches no plan.
const OtherPlanDigest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"

// RequestToSQLite requests a command with SQLite as its target.
func RequestToSQLite(command string) cutover.Request {
	return cutover.Request{Command: command, To: cutover.Target{Kind: authority.KindSQLite}}
}

// RequestToServer returns a request that targets the rig's server, and accepts the holds that this always has.
func RequestToServer(r *Rig, command string) cutover.Request {
	request := cutover.Request{
		Command: command,
		To:      cutover.Target{Kind: authority.KindPostgreSQL, Server: r.Flow.Server, Tenant: Tenant},
		Accept:  []manifest.Accepted{acceptedByOps("needs_service_runtime", Tenant, "the service runtime is there")},
	}
	if command == cutover.CommandCutover {
		request.Accept = append(request.Accept, acceptMissingRehearsal()...)
	}
	return request
}

// FreezeToSQLite requests a freeze with SQLite as its target.
func FreezeToSQLite() cutover.Request { return RequestToSQLite(cutover.CommandFreeze) }

// FreezeToFile requests a freeze with a journal as its target.
func FreezeToFile() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}
}

// FreezeMarkdown is [FreezeToSQLite], and confirms that the writers are stopped.
func FreezeMarkdown() cutover.Request {
	request := FreezeToSQLite()
	request.WritersStopped = true
	return request
}

// CutoverTo requests a cutover with a stall limit of one minute.
func CutoverTo(kind authority.Kind) cutover.Request {
	return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: kind}, MaxStall: time.Minute}
}

// CutoverAccepting returns a cutover to SQLite that accepts the holds with these codes.
func CutoverAccepting(codes ...string) cutover.Request {
	request := RequestToSQLite(cutover.CommandCutover)
	for _, code := range codes {
		request.Accept = append(request.Accept, acceptedByOps(code, "", "known"))
	}
	return request
}

// RollbackRequest requests a rollback that accepts no hold.
func RollbackRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRollback} }

// RollbackToMarkdown returns a rollback that accepts the two holds of every rollback to Markdown, and more.
func RollbackToMarkdown(more ...manifest.Accepted) cutover.Request {
	request := RollbackRequest()
	request.Accept = []manifest.Accepted{
		acceptedByOps("receipts_not_replayable", MarkdownGoal, "known"),
		acceptedByOps("legacy_read_only_in_loopx_2_1", MarkdownGoal, "known"),
	}
	request.Accept = append(request.Accept, more...)
	return request
}

// RebindRequest requests that the head be bound to the authority.
func RebindRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRebind} }

// UpgradeHeadRequest requests the upgrade of the head in this store.
func UpgradeHeadRequest(store authority.Identity) cutover.Request {
	return cutover.Request{Command: cutover.CommandUpgradeHead, Store: store}
}

// acceptMissingRehearsal allows a promotion to a server without a rehearsal.
func acceptMissingRehearsal() []manifest.Accepted {
	return []manifest.Accepted{acceptedByOps(hold.RehearsalMissing, "postgresql", "it is a test")}
}

// AddAcceptances makes a request accept the holds, and returns their codes.
func AddAcceptances(request *cutover.Request, holds []hold.Hold, reason string) (codes []string) {
	for _, h := range holds {
		request.Accept = append(request.Accept, acceptedByOps(h.Code, h.Record, reason))
		codes = append(codes, h.Code)
	}
	return codes
}

func acceptedByOps(code, record, reason string) manifest.Accepted {
	return manifest.Accepted{Hold: code, Record: record, Owner: "ops", Reason: reason}
}

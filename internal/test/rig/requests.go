package rig

import (
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// OtherPlanDigest is well-formed, but matches no plan.
const OtherPlanDigest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"

// RequestToSQLite requests a command with SQLite as its target.
func RequestToSQLite(command string) request.Request {
	return request.Request{Command: command, To: request.Target{Kind: authority.KindSQLite}}
}

// RequestToServer returns a request that targets the rig's server, and accepts the holds that this always has.
func RequestToServer(r *Rig, command string) request.Request {
	req := request.Request{
		Command: command,
		To:      request.Target{Kind: authority.KindPostgreSQL, Server: r.Flow.Server, Tenant: Tenant},
		Accept:  []manifest.Accepted{acceptedByOps("needs_service_runtime", Tenant, "the service runtime is there")},
	}
	if command == request.CommandCutover {
		req.Accept = append(req.Accept, acceptMissingRehearsal()...)
	}
	return req
}

// FreezeToSQLite requests a freeze with SQLite as its target.
func FreezeToSQLite() request.Request { return RequestToSQLite(request.CommandFreeze) }

// FreezeToFile requests a freeze with a journal as its target.
func FreezeToFile() request.Request {
	return request.Request{Command: request.CommandFreeze, To: request.Target{Kind: authority.KindFile}}
}

// FreezeMarkdown is [FreezeToSQLite], and confirms that the writers are stopped.
func FreezeMarkdown() request.Request {
	request := FreezeToSQLite()
	request.WritersStopped = true
	return request
}

// CutoverTo requests a cutover with a stall limit of one minute.
func CutoverTo(kind authority.Kind) request.Request {
	return request.Request{Command: request.CommandCutover, To: request.Target{Kind: kind}, MaxStall: time.Minute}
}

// CutoverAccepting returns a cutover to SQLite that accepts the holds with these codes.
func CutoverAccepting(codes ...string) request.Request {
	request := RequestToSQLite(request.CommandCutover)
	for _, code := range codes {
		request.Accept = append(request.Accept, acceptedByOps(code, "", "known"))
	}
	return request
}

// RollbackRequest requests a rollback that accepts no hold.
func RollbackRequest() request.Request { return request.Request{Command: request.CommandRollback} }

// RollbackToMarkdown returns a rollback that accepts the two holds of every rollback to Markdown, and more.
func RollbackToMarkdown(more ...manifest.Accepted) request.Request {
	request := RollbackRequest()
	request.Accept = []manifest.Accepted{
		acceptedByOps("receipts_not_replayable", MarkdownGoal, "known"),
		acceptedByOps("legacy_read_only_in_loopx_2_1", MarkdownGoal, "known"),
	}
	request.Accept = append(request.Accept, more...)
	return request
}

// RebindRequest requests that the head be bound to the authority.
func RebindRequest() request.Request { return request.Request{Command: request.CommandRebind} }

// UpgradeHeadRequest requests the upgrade of the head in this store.
func UpgradeHeadRequest(store authority.Identity) request.Request {
	return request.Request{Command: request.CommandUpgradeHead, Store: store}
}

// acceptMissingRehearsal allows a promotion to a server without a rehearsal.
func acceptMissingRehearsal() []manifest.Accepted {
	return []manifest.Accepted{acceptedByOps(hold.RehearsalMissing, "postgresql", "it is a test")}
}

// AddAcceptances makes a request accept the holds, and returns their codes.
func AddAcceptances(request *request.Request, holds []hold.Hold, reason string) (codes []string) {
	for _, h := range holds {
		request.Accept = append(request.Accept, acceptedByOps(h.Code, h.Record, reason))
		codes = append(codes, h.Code)
	}
	return codes
}

func acceptedByOps(code, record, reason string) manifest.Accepted {
	return manifest.Accepted{Hold: code, Record: record, Owner: "ops", Reason: reason}
}

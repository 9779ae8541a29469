package cutover_test

import (
	"time"

	_ "modernc.org/sqlite"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func requestToSQLite(command string) cutover.Request {
	return cutover.Request{Command: command, To: cutover.Target{Kind: authority.KindSQLite}}
}

func freezeToSQLite() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}}
}

func freezeToFile() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}}
}

func cutoverTo(kind authority.Kind) cutover.Request {
	return cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: kind}, MaxStall: time.Minute}
}

func cutoverAccepting(holds ...string) cutover.Request {
	request := cutover.Request{Command: cutover.CommandCutover, To: cutover.Target{Kind: authority.KindSQLite}}
	for _, code := range holds {
		request.Accept = append(request.Accept, manifest.Accepted{Hold: code, Owner: "ops", Reason: "known"})
	}
	return request
}

func rollbackRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRollback} }

func rebindRequest() cutover.Request { return cutover.Request{Command: cutover.CommandRebind} }

func upgradeHeadRequest(store authority.Identity) cutover.Request {
	return cutover.Request{Command: cutover.CommandUpgradeHead, Store: store}
}

func requestToServer(r *rig, command string) cutover.Request {
	request := cutover.Request{Command: command, To: cutover.Target{Kind: authority.KindPostgreSQL, Server: r.flow.Server, Tenant: tenant},
		Accept: []manifest.Accepted{{Hold: "needs_service_runtime", Record: tenant, Owner: "ops", Reason: "the service runtime is there"}}}
	if command == cutover.CommandCutover {
		request.Accept = append(request.Accept, acceptMissingRehearsal()...)
	}
	return request
}

// acceptMissingRehearsal accepts a promotion into a server without a rehearsal.
func acceptMissingRehearsal() []manifest.Accepted {
	return []manifest.Accepted{{Hold: hold.RehearsalMissing, Record: "postgresql", Owner: "ops", Reason: "it is a test"}}
}

func freezeMarkdown() cutover.Request {
	return cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindSQLite}, WritersStopped: true}
}

// rollbackToMarkdown accepts what every rollback to the files has to be accepted for.
func rollbackToMarkdown(more ...manifest.Accepted) cutover.Request {
	r := rollbackRequest()
	for _, hold := range []string{"receipts_not_replayable", "legacy_read_only_in_loopx_2_1"} {
		r.Accept = append(r.Accept, manifest.Accepted{Hold: hold, Record: markdownGoal, Owner: "ops", Reason: "known"})
	}
	r.Accept = append(r.Accept, more...)
	return r
}

const otherPlanDigest = "sha256:0000000000000000000000000000000000000000000000000000000000000000"

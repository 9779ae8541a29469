package main

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/report"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// manifestVerify verifies the manifest against its stores and files. It exits with 3 if one of them no longer has
// what the manifest records, even if another could not be read.
func (e *env) manifestVerify(ctx context.Context, flow *cutover.Flow) (*output.Answer, error) {
	found, err := report.VerifyManifest(ctx, flow)
	proof, loss := found.ManifestCheck, found.Loss
	if err != nil && (ctx.Err() != nil || len(proof.Sides)+len(proof.Files) == 0) {
		return nil, err
	}
	isChanged := func(s storeops.StoreCheck) bool {
		return s.Side != "quarantine" && s.Problem != "" && !s.Gone && !found.OnlyLacksWork(s)
	}
	if slices.ContainsFunc(proof.Sides, isChanged) {
		markPossiblyDamaged(flow.Goal())
	}
	a := &output.Answer{Status: output.Done}
	sides, table, problem := render.ManifestCheck(proof)
	a.Fact("migration_id", proof.Manifest.MigrationID, "steps_proved", proof.Steps)
	a.Fact("sides", sides, "files", recordedFileFacts(proof.Files))
	a.Show(table)
	switch {
	case loss != nil:
		need := "put back a newer copy of the store, if there is one"
		if loss.Reason == hold.Outdated {
			need = "stop the agents"
		}
		a.SetNext(output.NextStep{Argv: []string{"status"}, Need: need})
		return a, failure.Refuse(failure.KindRefused, "manifest_not_proved", "%s", loss.Sentence).WithRemedy(need)
	case problem != "":
		return a, refuseMismatch(proof, problem)
	case err != nil && isOnlyFormerServerAffected(proof, func(s storeops.StoreCheck) bool { return s.Unread != nil }):
		return a, explainFormerServer(failure.AsRefusal(err))
	case err != nil:
		return a, err
	}
	parts := "stores and files"
	if len(a.Tables) > 0 { // some were pruned
		parts = "remaining " + parts
		a.Tables[0].Title = ""
	}
	leadWith(a, "The manifest of "+flow.Place.GoalID()+" is valid, and its "+parts+" match it.")
	return a, nil
}

func recordedFileFacts(files []storeops.FileCheck) []map[string]any {
	all := []map[string]any{}
	for _, f := range files {
		facts := map[string]any{"file": f.File, "where": f.Where}
		switch {
		case f.Pruned:
			facts["pruned"] = true
		case f.Unread != nil:
			facts["unread"] = failure.AsRefusal(f.Unread).Reason
		case f.Problem != "":
			facts["problem"] = f.Problem
		}
		all = append(all, facts)
	}
	return all
}

func refuseMismatch(proof storeops.ManifestCheck, problem string) error {
	refusal := failure.Refuse(failure.KindRefused, "manifest_not_proved", "%s", problem)
	switch {
	case slices.ContainsFunc(proof.Files, func(f storeops.FileCheck) bool { return f.Problem != "" }):
		return refusal.WithRemedy("put that file back from a copy of the runtime root")
	case isOnlyFormerServerAffected(proof, func(s storeops.StoreCheck) bool { return s.Problem != "" }):
		return explainFormerServer(refusal)
	}
	return refusal
}

// isOnlyFormerServerAffected reports whether the affected stores are all in a PostgreSQL database that the Goal has
// left. After a move between two databases, either could be meant.
func isOnlyFormerServerAffected(proof storeops.ManifestCheck, isAffected func(storeops.StoreCheck) bool) bool {
	m := proof.Manifest
	fromServer := m.Source.Kind == authority.KindPostgreSQL
	toServer := m.Target.Kind == authority.KindPostgreSQL
	wasMovedOut := fromServer && !toServer && m.Phase == manifest.PhasePromoted
	wasUndone := toServer && !fromServer && m.Phase.Closed()
	hasLeft := wasMovedOut || wasUndone
	isElsewhere := func(s storeops.StoreCheck) bool { return isAffected(s) && s.Kind != authority.KindPostgreSQL }
	return hasLeft && slices.ContainsFunc(proof.Sides, isAffected) && !slices.ContainsFunc(proof.Sides, isElsewhere)
}

// explainFormerServer adds that the database may have been dropped on purpose, as after a trial. A server cannot say
// so: without its password, it only refuses the login.
func explainFormerServer(cause *failure.Refusal) error {
	refusal := *cause
	refusal.Sentence = "the database that the Goal has left may have been dropped: " + cause.Sentence
	refusal.Remedy = "you can ignore this if you have dropped it"
	if remedy := advice.For(cause).Remedy(); remedy != "" {
		refusal.Remedy += "; otherwise " + remedy
	}
	return &refusal
}

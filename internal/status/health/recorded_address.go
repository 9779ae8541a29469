package health

import (
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// reportRecordedAddress tells the operator to record a new address, if the Goal's database is not at the one that this
// host has.
func reportRecordedAddress(env *observe.Env, s *Status) {
	selected := s.Observation.Selector.Selection
	if selected == nil || selected.TenantID == "" || selected.TenantID == gateway.ServiceTenant {
		return
	}
	database := s.Health.database
	host, err := env.Folder.LoadHost()
	if err != nil || host.Postgres == "" || database.Err != nil {
		return
	}
	store := manifest.Binding{Identity: selected.StoreIdentity, Tenant: selected.TenantID}
	askedRecorded := env.Server == "" || pgurl.SameAddress(pgurl.Effective(env.Server), host.Postgres)
	found := diagnosis.Of(s.Observation.SelectedErr).Condition
	switch {
	case askedRecorded && found.Gone() && database.MovedTo == "":
		s.Health.warn("", "if the database was renamed or moved, "+reconcile.AdviseRecordingAddress("URL"))
	case askedRecorded && diagnosis.Of(s.Observation.SelectedErr).IsWrongPassword() && env.Server == "" &&
		!reconcile.OwnsGoalIn(env.Goal(), s.Manifest, store): // the owner's first step says so
		s.Health.warn("",
			"if the role was renamed or dropped, run `loopx-migrate adopt --all --postgres URL --confirm` with another")
	case database.IsAtStandby() && len(s.Next) > 0:
		s.Next[0].Need = diagnosis.Standby.Remedy + ", and " + reconcile.AdviseRecordingAddress("URL")
	case NeedsNewAddress(*s):
		need := "if the database has moved, " + reconcile.AdviseRecordingAddress(pgurl.Conceal(env.Server))
		if database.HasStandbyAtRecordedAddress() {
			need = diagnosis.AwaitFailover + "; " + need
		}
		s.Next = []states.NextStep{s.Position.Remedy(need, request.Request{Command: "status"})}
	case database.Warning != "": // an operator need not have the recorded role's password
		doubt := Warning{Summary: database.Warning, NoRemedy: !database.SuggestsNewAddress()}
		s.Health.Warnings = append(s.Health.Warnings, doubt)
	}
}

// NeedsNewAddress reports whether agents are stopped because the primary has left the recorded address, and answers at
// the command's URL with all commits.
func NeedsNewAddress(s Status) bool {
	h := s.Health
	return h.database.Finding == reconcile.AddressOutdated && h.Answer == No && s.Position.Live() &&
		h.Shared.Reach.ByHook() && h.Running.PID == 0 && !h.showsLostCommits()
}

// nameOtherAddresses adds to a failing status which URL the command has used, and where else the database answers.
func nameOtherAddresses(s *Status) {
	found := s.Health.database
	if found.Origin != "" && found.Err == nil {
		s.Health.warn("", found.Origin)
	}
	if found.MovedTo != "" && len(s.Next) > 0 { // the other steps assume that the server is lost
		s.Next = s.Next[:1]
		s.Next[0].Need = "the database answers at another address of this host; " + found.AdviseRecording(found.MovedTo)
	}
}

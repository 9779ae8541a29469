package soak_test

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/soak"
)

func TestUnit(t *testing.T) {
	unit, err := soak.Unit([]string{"/opt/my tools/loopx-migrate", "soak", "start", "--dir=100%", "--print-unit", "--postgres=postgres://$HOST/db"})
	if want := `ExecStart="/opt/my tools/loopx-migrate" "soak" "start" "--dir=100%%" "--postgres=postgres://$$HOST/db"` + "\n"; err != nil || !strings.Contains(unit, want) {
		t.Errorf("%v\n%s", err, unit)
	}
}

func TestRefusedPlans(t *testing.T) {
	good := soak.Plan{Kind: authority.KindSQLite, Days: 10, Accelerate: 1}
	for reason, change := range map[string]func(*soak.Plan){
		"flag_value":      func(p *soak.Plan) { p.Days = 0 },
		"server_required": func(p *soak.Plan) { p.Kind = authority.KindPostgreSQL },
	} {
		bad := good
		change(&bad)
		if err := soak.Begin(t.TempDir(), bad); failure.AsRefusal(err).Reason != reason {
			t.Errorf("%s: %v", reason, err)
		}
	}
	dir := t.TempDir()
	if _, err := soak.Look(t.Context(), dir, nil); failure.AsRefusal(err).Reason != "soak_missing" {
		t.Error(err)
	}
	longer := good
	longer.Days = 11
	for _, step := range []struct {
		plan   soak.Plan
		reason string
	}{{good, ""}, {good, ""}, {longer, "soak_differs"}} {
		if err := soak.Begin(dir, step.plan); err != nil && failure.AsRefusal(err).Reason != step.reason || err == nil && step.reason != "" {
			t.Errorf("%+v: %v", step, err)
		}
	}
}

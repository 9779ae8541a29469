package board

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
)

func TestFailedHealthCheckIsAnAlarm(t *testing.T) {
	alarm := Alarm(fleet.Snapshot{Trouble: []fleet.Trouble{{Plan: "spring", State: fleet.Unhealthy, Goals: 1,
		Goal: fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}}}})
	if alarm == nil || failure.AsRefusal(alarm).Reason != "goal_unhealthy" || !strings.Contains(alarm.Error(), "north/harbour/crane") {
		t.Error(alarm)
	}
}

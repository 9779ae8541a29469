package statefiletest

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// servedWithOffers is a served Goal that has neither of its two validation commands, and whose service was offered some.
func servedWithOffers(t *testing.T, offered ...string) bakery {
	const empty = "---\nhandoff_mode: hard_lease\n---\n# Bakery\n\n## User Todo\n\n## Agent Todo\n\n"
	b := newBakery(t, empty+"- [ ] Bake\n  <!-- loopx:todo todo_id=todo_bake status=open validation_command=taste -->\n"+
		"- [ ] Sell\n  <!-- loopx:todo todo_id=todo_sell status=open validation_command=count -->\n")
	b.run(leaveFiles)
	place := b.goal.Flow.Place
	var commands []validation.Command
	for _, line := range offered {
		commands = append(commands, validation.Command{Line: &line})
	}
	text, err := json.Marshal(map[string]any{"schema_version": "loopx_migrate_service_offered_v1", "goal_id": place.GoalID(), "commands": commands})
	b.check(errors.Join(err, os.RemoveAll(validation.Dir(place)), os.Remove(b.savedOriginal()), os.WriteFile(b.StateFile, []byte(empty), 0o600),
		gateway.UpdateHosts(t.Context(), place, time.Minute, func(hosts *gateway.Hosts) error {
			_, err := hosts.Invite(gateway.Host{Name: "laptop"}, time.Hour)
			return err
		})))
	b.check(os.WriteFile(filepath.Join(place.Migration(), "service", "offered.json"), text, 0o600))
	return b
}

func (b bakery) installedCommands() int {
	installed, err := validation.Installed(b.goal.Flow.Place, b.StateFile)
	b.check(err)
	return len(installed)
}

func TestProjectInstallsOnlyAcceptedCommands(t *testing.T) {
	b := servedWithOffers(t, "taste", "count")
	preview, _ := b.goal.Run(t.Context(), project)
	holds := b.refuses(project, "validation_offered").Holds
	if effects := strings.Join(preview.Plan.Effects, "\n"); len(holds) != 2 || !strings.Contains(effects, `todo_bake: "taste"`) || !strings.Contains(effects, `todo_sell: "count"`) {
		t.Fatalf("the preview has %v and\n%s", holds, effects)
	}
	unaccepted := project
	unaccepted.Execute, unaccepted.OperationID, unaccepted.PlanDigest = true, preview.OperationID, preview.PlanDigest
	if _, err := b.goal.Run(t.Context(), unaccepted); err == nil || b.installedCommands() != 0 {
		t.Fatalf("without consent: %v", err)
	}
	for i, h := range holds {
		accepting := project
		accepting.Accept = []migrate.Acceptance{{Hold: h.Code, Record: h.Record, Reason: "test"}}
		if b.run(accepting); b.installedCommands() != i+1 || strings.Contains(b.state(), "todo_bake") != (i == 1) {
			t.Errorf("after %d acceptances there are %d commands, and\n%s", i+1, b.installedCommands(), b.state())
		}
	}
}

func TestProjectOffersNoCommandThatTheGoalLacks(t *testing.T) {
	_ = servedWithOffers(t, "taste; rm -r flour").refuses(project, "validation_missing")
}

func TestProjectAcceptsOnlyTheCommandsOfItsPreview(t *testing.T) {
	b := servedWithOffers(t, "taste")
	accepting := project
	accepting.Accept = []migrate.Acceptance{{Hold: "validation_offered", Reason: "test"}}
	preview, err := b.goal.Run(t.Context(), accepting)
	b.check(err)
	execute := preview.Next[0].Do
	offers := filepath.Join(b.goal.Flow.Place.Migration(), "service", "offered.json")
	text, err := os.ReadFile(offers)
	b.check(err)
	offer := func(commands string) {
		b.check(os.WriteFile(offers, []byte(strings.Replace(string(text), `"taste"`, commands, 1)), 0o600))
	}

	offer(`"count"`)
	unnamed := execute
	unnamed.Accept = accepting.Accept
	for _, r := range []migrate.Request{execute, unnamed} {
		if _, err := b.goal.Run(t.Context(), r); err == nil || b.installedCommands() != 0 {
			t.Fatalf("with another command in place of the accepted one: %v", err)
		}
	}

	offer(`"count"}, {"validation_command": "taste"`)
	for _, status := range []string{"done", "replayed"} {
		if result, err := b.goal.Run(t.Context(), execute); err != nil || result.Status != status || b.installedCommands() != 1 {
			t.Fatalf("with a later offer: %s, want %s; %d commands, %v", result.Status, status, b.installedCommands(), err)
		}
	}
	if preview, _ = b.goal.Run(t.Context(), project); !strings.Contains(preview.Plan.Effects[0], `"count"`) {
		t.Errorf("still offered: %v", preview.Plan.Effects)
	}
}

func (b bakery) savedOriginal() string {
	found, err := filepath.Glob(filepath.Join(b.goal.Flow.Place.Migration(), "frozen", "*", "files.json"))
	b.check(err)
	return found[0]
}

// migratedWithCommand is a migrated Goal with one validation command, whose row is no longer in the state file.
func migratedWithCommand(t *testing.T) bakery {
	b := newBakery(t, fixture.BakeryState)
	b.edit("todo_oven ", "todo_oven validation_command=taste ")
	b.run(leaveFiles)
	b.SetState(t, "## User Todo\n\n## Agent Todo\n")
	return b
}

func TestValidationCommandsMoveWithTheirTodos(t *testing.T) {
	t.Parallel()
	b := migratedWithCommand(t)
	if n := b.installedCommands(); n != 1 {
		t.Fatalf("%d commands are declared after the move, want 1", n)
	}
	b.check(os.RemoveAll(validation.Dir(b.goal.Flow.Place))) // as release 0.6.0 left it
	b.warnsOf("validation_missing")
	b.run(project)
	b.showsOnce("validation_command=taste")
	b.SetState(t, "")
	if n := b.installedCommands(); n != 1 {
		t.Errorf("%d commands are declared after project, want 1", n)
	}
}

func TestProjectRecoversNothingFromAnAlteredOriginal(t *testing.T) {
	t.Parallel()
	b := migratedWithCommand(t)
	b.check(os.RemoveAll(validation.Dir(b.goal.Flow.Place)))
	text, err := os.ReadFile(b.savedOriginal())
	b.check(err)
	kept, err := markdown.DecodeKept(text)
	b.check(err)
	kept.OperationID = "of-another-host"
	_, err = b.goal.Flow.Goal().WriteSavedCopy(b.savedOriginal(), kept)
	b.check(err)
	_ = b.refuses(project, "validation_missing")
}

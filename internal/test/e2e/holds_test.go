package e2e

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// overlong is a Todo that a move only notes.
var overlong = strings.Repeat("long ", 120) + "text"

const (
	script   = "cutover --to sqlite --writers-stopped --handoff-mode auto --yes"
	andBack  = "rollback --yes --accept legacy_read_only_in_loopx_2_1 --reason test"
	archived = "\n## Completed Work Archive\n\n- [x] Typed into the archive\n"
)

func (l ManyGoals) editState(i int, from, to string) {
	l.T.Helper()
	text := string(ContentOf(l.T, l.StateFile(i)))
	if !strings.Contains(text, from) {
		l.T.Fatalf("no %q in\n%s", from, text)
	}
	WriteFile(l.T, l.StateFile(i), []byte(strings.Replace(text, from, to, 1)))
}

func TestWhatLosesNothingIsOnlyNoted(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := NewManyGoals(t, 1)
	l.Write(0, "legacy", overlong, "Mine\n  <!-- loopx:todo role=user -->", "Odd\n  <!-- loopx:todo colour=red -->")
	l.editState(0, "## Agent Todo\n\n", "## Agent Todo\n\n- [ ] Typed\n")
	before := string(ContentOf(t, l.StateFile(0)))
	l.RunCLI("inspect").
		Want(t, 0, "text_over_500", "todo_id_missing", "role_contradicts_section", "metadata_comment_is_text")
	l.RunCLI(script).OK(t).WantMatch(t, "long texts move in full", "rows without an id keep", "becomes soft_claim")
	l.RunCLI(andBack).OK(t)
	if after := string(ContentOf(t, l.StateFile(0))); after != before {
		t.Errorf("the state file was\n%s\nand is\n%s", before, after)
	}
	for _, code := range []string{"text_over_500", "todo_id_missing", "role_contradicts_section", "lease_expired_still_active:todo_1", "metadata_comment_is_text", "loopx_0_5_1_seen"} {
		l.RunCLI(strings.Replace(script, "--yes", "--owner me --reason old --accept "+code, 1)).OK(t).
			WantMatch(t, "is not needed here")
	}
}

func TestAutoKeepsAChosenHandoffMode(t *testing.T) {
	t.Parallel()
	l := NewManyGoals(t, 1)
	l.Write(0, "hard_lease", "Ship it")
	if got := l.RunCLI(script); got.Exit != 0 || strings.Contains(got.Stdout, "soft_claim") {
		t.Errorf("exit %d\n%s%s", got.Exit, got.Stdout, got.Stderr)
	}
}

func TestAnAcceptanceLastsWhileItsRecordIsUnchanged_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := NewManyGoals(t, 1)
	l.Write(0, "legacy", UnknownKey, "Ship it")
	WriteFile(t, l.StateFile(0), append(ContentOf(t, l.StateFile(0)), archived...))
	WriteFile(t, l.StateFile(0)+".lock", []byte(`{"pid": 4242, "host": "desk"}`))
	l.RunCLI(script + " --accept metadata_key_unknown --accept archived_without_identity" +
		" --accept state_writer_died --owner ada --reason known").OK(t)
	l.RunCLI(andBack).OK(t)

	l.editState(0, "## User Todo", "A new line moves the rows.\n\n## User Todo")
	l.editState(0, "Ship it", "Ship it soon")
	l.RunCLI("inspect").OK(t)
	l.RunCLI(strings.Replace(script, " --writers-stopped", "", 1)).Want(t, 3).WantMatch(t, ` \(writers_not_stopped\)`)
	l.RunCLI(script).OK(t).WantMatch(t, `Accepted +archived_without_identity: .* \(line \d+\); metadata_key_unknown`)
	l.RunCLI("manifest export").OK(t).WantMatch(t, `"hold":"metadata_key_unknown"[^}]*"owner":"ada"`)
	l.RunCLI(andBack).OK(t)

	for code, edit := range map[string][2]string{"metadata_key_unknown": {"colour=red", "colour=blue"}, "archived_without_identity": {"Typed into", "Added to"}} {
		l.editState(0, edit[0], edit[1])
		l.RunCLI(script).Want(t, 3).WantMatch(t, ` \(`+code)
		l.editState(0, edit[1], edit[0])
	}
	l.editState(0, "into the archive\n", "into the archive\n  with a note\n")
	l.RunCLI(script).Want(t, 3).WantMatch(t, ` \(archived_without_identity`)
	l.editState(0, "  with a note\n", "")
	WriteFile(t, l.StateFile(0)+".lock", []byte(`{"pid": 4242, "host": "desk"}`))
	l.RunCLI(script).Want(t, 3).WantMatch(t, ` \(state_writer_died`)
}

func TestAllSaysBlockedOnlyIfAYesDoesNotHelp(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := NewManyGoals(t, 3)
	l.Write(1, "legacy", UnknownKey)
	l.RunCLI(MigrateAll+" --yes --output json").Want(t, 3).WantMatch(t, `"blocked": 1`, `"status": "blocked"`)
	l.RunCLI(MigrateAll+" --yes").Want(t, 3).
		WantMatch(t, "an answer is needed for 1 Goal", "1 unconfirmed, 2 skipped",
			`cutover .*--all.* --accept.metadata_key_unknown .*--reason.'?THE REASON' --confirm\n`)
	l.editState(1, "handoff_mode: legacy", "handoff_mode: loose")
	l.RunCLI(MigrateAll+" --yes").Want(t, 3).
		WantMatch(t, `g01 .* blocked\n`,
			`g01: the state file has a handoff_mode that LoopX does not know .*g01.md.*\(invalid_handoff_mode\)`,
			"first g01: the state file has a handoff_mode", "1 blocked")
}

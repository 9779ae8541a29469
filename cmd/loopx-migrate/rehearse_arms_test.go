package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestRehearsalRefusesAtOnceAnArmThatLoopXCannotOpen(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	old := filepath.Join(t.TempDir(), "loopx")
	clitest.Local(t).Sh(`printf '#!/bin/sh\necho loopx 1.2.0\n' >` + old + "; chmod +x " + old)
	rehearse := []string{"--loopx", old, "--no-loopx-check", "rehearse", "--operations=1", "--output=json"}
	inMarkdown := withArgs(rehearse, "--registry", fixture.NewBakery(t, fixture.BakeryState).Registry)

	refused := run(t, withArgs(inMarkdown, "--arms=file,sqlite")...).Want(t, 3, "loopx_too_old")

	assert.NotContains(t, refused.Text, `"phases"`, "the rehearsal ran")
	assert.NotContains(t, refused.Text, "accept")
	run(t, refused.Next(t)[1:]...).OK(t)
	run(t, inMarkdown...).OK(t)
	inJournal := withArgs(rehearse, goalFlags(fixture.ShortCopy(t, "goal-file-v0"), "harbour-crane")...)
	run(t, withArgs(inJournal, "--arms=file,sqlite")...).OK(t) // no new journal is made
}

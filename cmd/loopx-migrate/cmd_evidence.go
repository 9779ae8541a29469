package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

func (e *env) evidenceCommand() *command {
	return &command{
		Name: "evidence", Usage: "verify an evidence bundle", ArgsUsage: "verify",
		Subcommands: []*command{{
			Name: "verify", Usage: "check a bundle to the byte, without any database", ArgsUsage: "DIR",
			Flags:  []cli.Flag{&cli.StringFlag{Name: "seal", Usage: "the `SHA256` that report printed: the bundle must be that one"}},
			Action: e.newAction(e.evidenceVerify),

			ChangesNoGoal: true,
		}},
	}
}

func (e *env) evidenceVerify(_ context.Context, c *cli.Context, _ globals) (*answer.Answer, error) {
	checked, err := evidence.Verify(c.Args().First())
	if err != nil {
		return nil, err
	}
	seal := checked.Index.Seal.String()
	if want := strings.TrimPrefix(c.String("seal"), "sha256:"); want != "" && want != seal {
		return nil, hold.Refuse(hold.KindRefused, "evidence_of_another_seal",
			"the bundle is intact, but it is not the one with that checksum: its own begins with %s", seal[:12])
	}
	a := &answer.Answer{Status: answer.Done, Sentence: "Every byte of every file is what was written, and what the files say agrees. No database was asked."}
	a.Fact("goal_id", checked.Index.GoalID, "files", len(checked.Index.Entries)+1,
		"steps_proved", checked.Steps, "rehearsal", string(checked.Rehearsal), "seal", seal)
	a.Show(screen.Pairs("EVIDENCE of "+checked.Index.GoalID, "folder", filepath.Base(c.Args().First()), "made", checked.Index.MadeAt.Format(screen.TimeLayout),
		"files", fmt.Sprintf("%d, %d bytes", len(checked.Index.Entries)+1, checked.Bytes), "steps verified", fmt.Sprint(checked.Steps),
		"rehearsal", string(checked.Rehearsal), "seal", seal))
	showChecklist(a, checked.Checklist.Items)
	return a, nil
}

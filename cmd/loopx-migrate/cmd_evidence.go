package main

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/report"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) evidenceCommand() *command {
	return &command{
		Name:      "evidence",
		Usage:     "verify an evidence bundle",
		ArgsUsage: "verify",
		Subcommands: []*command{{
			Name:      "verify",
			Usage:     "check a bundle to the byte, without any database",
			ArgsUsage: "DIR",
			Flags: []cli.Flag{
				&cli.StringFlag{
					Name:  "seal",
					Usage: "the `SHA256` that report printed: the bundle must be that one",
				},
			},
			Action: e.newAction(e.evidenceVerify),

			ChangesNoGoal: true,
		}},
	}
}

func (e *env) evidenceVerify(_ context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	checked, err := evidence.Verify(c.Args().First())
	if _, isInvalid := errors.AsType[*evidence.BundleError](err); isInvalid && errors.Is(err, fs.ErrNotExist) {
		return e.refusePathWithoutBundle(c.Args().First(), render.Refusal(err))
	}
	if err != nil {
		return nil, err
	}
	seal := checked.Index.Seal.String()
	if want := strings.TrimPrefix(c.String("seal"), "sha256:"); want != "" && want != seal {
		return nil, failure.Refuse(failure.KindRefused, "evidence_of_another_seal",
			"the bundle is intact, but it is not the one with that checksum: its own begins with %s", seal[:12])
	}
	a := &output.Answer{Status: output.Done}
	leadWith(a, "The evidence of "+checked.Index.GoalID+" is intact and consistent. No database was asked.")
	a.Fact("goal_id", checked.Index.GoalID, "files", len(checked.Index.Entries)+1,
		"steps_proved", checked.Steps, "rehearsal", string(checked.Rehearsal), "seal", seal)
	t := screen.Pairs("", "Made", checked.Index.MadeAt.Format(human.TimeLayout), "Seal", seal)
	if items := checked.Checklist.Items; len(items) > 0 {
		a.Fact("evidence", items)
		t.Rows = append(t.Rows, report.SummarizeChecklist(items)...)
	} else if checked.Rehearsal != "" { // older bundles have no checklist
		t.Add("Rehearsal", string(checked.Rehearsal))
	}
	a.Show(t)
	return a, nil
}

// refusePathWithoutBundle says what the path names instead, and advises the bundle around it or in it, if there is one.
func (e *env) refusePathWithoutBundle(path string, refusal *failure.Refusal) (*output.Answer, error) {
	var nearby []string
	switch info, err := os.Stat(path); {
	case err != nil:
		refusal.Sentence = "there is no folder " + path
	case info.IsDir():
		refusal.Sentence = "the folder " + path + " is not an evidence bundle"
		entries, _ := os.ReadDir(path) // an unreadable folder shows no bundle
		for _, entry := range entries {
			nearby = append(nearby, filepath.Join(path, entry.Name()))
		}
	default:
		refusal.Sentence = path + " is a file, and an evidence bundle is a folder"
		refusal.Remedy = "if it is an archive, unpack it and name the folder that has index.json"
		nearby = []string{filepath.Dir(path)}
	}
	a := &output.Answer{}
	if nearby = slices.DeleteFunc(nearby, func(dir string) bool { return !isBundle(dir) }); len(nearby) == 1 {
		refusal.Remedy = "name the bundle's folder"
		verify := cmdline.New("evidence verify", e.typed.Select("seal")...).WithArgument(nearby[0])
		a.SetNext(output.NextStep{Argv: verify.Argv(), Need: refusal.Remedy})
	}
	return a, refusal
}

// isBundle reports whether a folder has an index of evidence, whether or not it verifies.
func isBundle(dir string) bool {
	index, err := system.ReadFile(filepath.Join(dir, "index.json"))
	return err == nil && bytes.Contains(index, []byte(`"`+evidence.BundleSchema+`"`))
}

package main

import (
	"context"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
)

func (e *env) probeWriterCommand() *command {
	return &command{
		Name:   "probe-writer",
		Hidden: true,
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name:  "on-input",
				Usage: "print a blank, and try when a byte comes on standard input",
			},
		},
		Usage:  "FOR PROBES ONLY: try to write one transaction as a LoopX writer would, and do it if nothing stops it",
		Action: e.newAction(e.probeWriter),
	}
}

// testWriteLocation returns the Goal's location for the test writer. It reads no registry if the runtime root
// and the Goal id are both given, as they are during a move. The test writer runs while the Goal is frozen,
// and must not fail on a file that the preview had no reason to read.
func testWriteLocation(g globals) (authority.Place, error) {
	if filepath.IsAbs(g.RuntimeRoot) && g.GoalID != "" {
		return authority.NewPlace(g.RuntimeRoot, g.GoalID)
	}
	h, err := g.Home()
	return h.Place, err
}

func (e *env) probeWriter(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	place, err := testWriteLocation(g)
	if err != nil {
		return nil, err
	}
	operation, err := e.newOperationID()
	if err != nil {
		return nil, err
	}
	w := testwriter.Writer{Place: place, Stores: e.stores, LockWait: g.lockTimeout}
	if c.Bool("on-input") {
		w.Ready, w.Asked = e.stdout, c.App.Reader
	}
	applied, err := w.Write(ctx, operation)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Sentence: "NOT refused: one transaction was written."}
	a.Fact("operation_id", operation, "cursor", applied.Cursor.String())
	return a, nil
}

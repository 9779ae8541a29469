package main

import (
	"context"
	"encoding/json"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (e *env) manifestCommand() *command {
	sub := func(name, usage string, run func(context.Context, *cutover.Flow) (*output.Answer, error)) *command {
		return &command{
			Name:               name,
			Usage:              usage,
			Action:             e.newReadOnlyAction(run),
			ChangesNoGoal:      true,
			ReadsWithHookLogin: true,
		}
	}
	return &command{
		Name:      "manifest",
		Usage:     "show the history of a Goal; verify or export its manifest",
		ArgsUsage: "show|verify|export",
		Subcommands: []*command{
			{
				Name:               "show",
				Usage:              "print the Goal's history, and the steps of its latest migration",
				Flags:              []cli.Flag{allFlag()},
				Action:             e.newAction(e.manifestShow),
				ChangesNoGoal:      true,
				ReadsWithHookLogin: true,
			},
			sub("verify", "verify it against both stores and its other files", e.manifestVerify),
			sub("export", "print it whole, as canonical JSON without any path of this host", e.manifestExport),
		},
	}
}

// loadManifest loads the Goal's manifest, and returns an error if there is none.
func loadManifest(flow *cutover.Flow) (*manifest.Manifest, error) {
	snap, err := flow.Folder.Load()
	if err != nil {
		return nil, err
	}
	if snap.Manifest == nil {
		return nil, history.ManifestMissing(flow.Folder)
	}
	return snap.Manifest, nil
}

// manifestExport prints canonical JSON as the only thing on stdout, also without
// --output json, so that it can be kept as a file.
func (e *env) manifestExport(_ context.Context, flow *cutover.Flow) (*output.Answer, error) {
	m, err := loadManifest(flow)
	if err != nil {
		return nil, err
	}
	text, err := manifest.Encode(m)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{Status: output.Done, Raw: append(text, '\n')}
	a.Fact("manifest", json.RawMessage(text))
	return a, nil
}

// Package coprocess runs many short commands of loopx-migrate in one process, which then asks Node.js once
// and keeps one background process of LoopX for all of them.
//
// The caller writes the arguments of one command as a JSON array, and reads a Result. The protocol is
// private: a program that does not answer so is started for each command.
package coprocess

import (
	"context"
	"encoding/json"
	"io"
)

// Args start a coprocess. They begin as all commands of a fleet do, for the sake of wrappers.
var Args = []string{"--output=json", "__coprocess"}

// FleetVariable is set for every command of a fleet's agent. Those make no dry run with LoopX: they are many, and
// their environment is not that of the Goal's agents.
const FleetVariable = "LOOPX_MIGRATE_FLEET_AGENT"

// Result is how a command ended.
type Result struct {
	Status int    `json:"exit"`
	Stdout []byte `json:"stdout"`
	// Last is set if the command was abandoned and may still run, so that the process has to end.
	Last bool `json:"last,omitempty"`
}

// Serve runs commands in turn until the input or the context ends, or a result is the last.
func Serve(ctx context.Context, in io.Reader, out io.Writer, run func(args []string) Result) {
	commands := make(chan []string)
	go func() { // a read cannot be interrupted; the process ends instead
		defer close(commands)
		for requests := json.NewDecoder(in); ; {
			var args []string
			if requests.Decode(&args) != nil {
				return
			}
			commands <- args
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case args, open := <-commands:
			if !open {
				return
			}
			if r := run(args); json.NewEncoder(out).Encode(r) != nil || r.Last {
				return
			}
		}
	}
}

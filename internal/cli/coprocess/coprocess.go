// Package coprocess runs many short loopx-migrate commands in one long-lived process. They then share one query of
// Node.js and one LoopX background process.
//
// The caller writes the arguments of one command as a JSON array, and reads a Result. The protocol is private. If
// the program does not speak it, the caller starts a separate process for each command.
package coprocess

import (
	"context"
	"encoding/json"
	"io"
)

// Args are the arguments that start a coprocess. They begin with the same flag as every other command of the
// fleet, so that wrapper scripts keep working.
var Args = []string{"--output=json", "__coprocess"}

// FleetVariable is the environment variable that the fleet agent sets for all its commands. Those commands skip
// the dry run with LoopX, because there are many of them and their environment differs from that of the Goal's
// agents.
const FleetVariable = "LOOPX_MIGRATE_FLEET_AGENT"

// Result is a command's exit status and output.
type Result struct {
	Status int    `json:"exit"`
	Stdout []byte `json:"stdout"`
	// Last is set if the command was abandoned and may still run, so that the process has to end.
	Last bool `json:"last,omitempty"`
}

// Serve reads commands from in and runs them one at a time, until the input ends, ctx is cancelled, or a result
// has Last set.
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

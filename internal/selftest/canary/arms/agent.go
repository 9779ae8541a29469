package arms

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Errand is the instructions that an agent's process reads from its standard input, so that no password or
// path appears on its command line.
type Errand struct {
	Ref driver.Ref
	canary.Errand
}

// Program is the command and environment that start an agent's process.
type Program struct {
	Command     []string
	Environment []string
}

// Run runs one agent in a separate process.
func (p Program) Run(ctx context.Context, errand Errand) error {
	text, err := json.Marshal(errand)
	if err != nil {
		return err
	}
	agent := exec.CommandContext(ctx, p.Command[0], p.Command[1:]...)
	agent.Env = p.Environment
	var out, said bytes.Buffer
	agent.Stdin, agent.Stdout, agent.Stderr = bytes.NewReader(text), &out, &said
	err = agent.Run()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if agent.ProcessState != nil && agent.ProcessState.ExitCode() == int(failure.KindInterrupted) {
		return context.Canceled // Ctrl-C also reaches the agents, and one may exit before ctx ends
	}
	if err != nil {
		return fmt.Errorf("an agent ended: %w\n%s%s", err, &out, &said)
	}
	return nil
}

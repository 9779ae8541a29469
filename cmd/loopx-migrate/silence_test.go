package main

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// textAwaiter calls found when a text is written to it.
type textAwaiter struct {
	text  string
	found func()
}

func (a textAwaiter) Write(written []byte) (int, error) {
	if strings.Contains(string(written), a.text) {
		a.found()
	}
	return len(written), nil
}

func TestCommandWithoutProgressSaysThatItIsRunning(t *testing.T) {
	t.Parallel()
	waiting, found := context.WithTimeout(t.Context(), time.Minute)
	defer found()
	var seconds atomic.Int64
	fastClock := func() time.Time { return time.Unix(seconds.Add(5), 0) }
	e := newEnv("loopx-migrate", io.Discard, io.Discard)
	e.progress = screen.NewMeter(textAwaiter{"running explain", found}, fastClock)
	e.now = func() time.Time { // every command reads the clock as it begins
		<-waiting.Done()
		return time.Now()
	}

	exit := e.run(t.Context(), []string{"--progress=bar", "--output=json", "explain", "timeout"})

	assert.Zero(t, exit)
	assert.ErrorIs(t, waiting.Err(), context.Canceled, "the command stayed silent")
}

func TestAgentsOutputIsNotOverwritten(t *testing.T) {
	t.Parallel()
	root := newEnv("loopx-migrate", nil, nil).rootCommand()
	for name, want := range map[string]bool{"exec": true, "exec-gateway": true, "status": false, "": false} {
		assert.Equal(t, want, root.find([]string{name}).sharesTerminalWithOtherProgram(), name)
	}
}

package fence

import (
	"context"
	"errors"
	"testing"
	"time"
)

const frozenAnswer = `{"reason_code": "migration_frozen"}`

func answering(answer string, end error) CommandProbe {
	return CommandProbe{By: "model", Clock: time.Now, Run: func(context.Context, []string) ([]byte, error) { return []byte(answer), end }}
}

func TestWriterThatSucceedsIsNotRefused(t *testing.T) {
	if got, err := answering(frozenAnswer, nil).Probe(t.Context()); err != nil || got.Refused {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestWriterThatFailsWithoutAReasonOrTooLateProvesNothing(t *testing.T) {
	failed := errors.New("exit status 1")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	process := Ready(t.Context(), CommandProbe{By: "model", Clock: time.Now, Wait: "wait",
		Command: []string{"/bin/sh", "-c", "echo '" + frozenAnswer + "'; exit 3"}})
	for name, c := range map[string]struct {
		writer Prober
		ended  bool
	}{
		"no reason":     {answering(`{"error": "out of memory"}`, failed), false},
		"late function": {answering(frozenAnswer, failed), true},
		"late process":  {process, true},
	} {
		ctx := t.Context()
		if c.ended {
			ctx = ended
		}
		got, err := c.writer.Probe(ctx)
		if _, is := errors.AsType[*ProbeError](err); !is || got.Refused {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}

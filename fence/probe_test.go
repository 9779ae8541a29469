package fence

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// waiting is a writer that writes a file, once it is told to.
func waiting(file string) CommandProbe {
	const script = `echo; read -r told || exit 1; echo written > "$0"; echo '{"reason_code": "migration_frozen"}'; exit 3`
	return CommandProbe{By: "model", Arm: "file", Clock: time.Now, Wait: "wait", Command: []string{"/bin/sh", "-c", script, file}}
}

func TestAProcessThatIsReadyWritesOnlyWhenItIsAsked(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	ready := Ready(t.Context(), waiting(file))
	if _, err := os.Stat(file); err == nil {
		t.Fatal("it wrote before it was asked")
	}
	got, err := ready.Probe(t.Context())
	if err != nil || !got.Refused || got.Answer != "migration_frozen" {
		t.Errorf("probe %+v, %v", got, err)
	}
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}

func TestAProcessThatIsNotAskedEndsWithItsContext(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	ctx, cancel := context.WithCancel(t.Context())
	ready := Ready(ctx, waiting(file))
	cancel()
	<-ready.(*runningProbe).ended
	if _, err := ready.Probe(t.Context()); err == nil {
		t.Error("a process that is gone gave an answer")
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("it wrote")
	}
}

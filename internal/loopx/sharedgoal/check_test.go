package sharedgoal

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// server stands in for PostgreSQL, whose clock a test cannot set.
type server struct {
	driver.Drivers
	authority.History
	state string
	skew  time.Duration
}

func (s server) Open(context.Context, driver.Ref) (authority.History, error) { return s, nil }
func (s server) Close() error                                                { return nil }
func (s server) ClockSkew(context.Context) (time.Duration, error)            { return s.skew, nil }
func (s server) Load(context.Context) (authority.Head, error) {
	return authority.Head{Projection: []byte(s.state)}, nil
}

func check(t *testing.T, root string, s server) Report {
	t.Helper()
	place, err := authority.NewPlace(root, "shop")
	if err != nil {
		t.Fatal(err)
	}
	return CheckTenant(t.Context(), &storeops.Goal{Place: place, Folder: manifest.Open(place), Stores: s}, "acme")
}

func TestClockSkew(t *testing.T) {
	for skew, want := range map[time.Duration]string{4 * time.Second: "", -4 * time.Second: "", 6 * time.Second: "6s behind", -time.Minute: "1m0s ahead of"} {
		got := strings.Join(check(t, t.TempDir(), server{state: "{}", skew: skew}).Warnings(), "")
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("the server is %s ahead: %q", skew, got)
		}
	}
}

func TestMissingValidationCommands(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "goals", "shop", "todo-validation-declarations")
	if err := os.MkdirAll(filepath.Join(dir, "blobs"), 0o700); err != nil {
		t.Fatal(err)
	}
	declaration := func(command string) string {
		return `{"validation_command":"` + command + `","validation_command_argv":null,"validation_label":null,"validation_timeout_seconds":null}`
	}
	file := func(command string) string {
		return `{"schema_version": "loopx_todo_validation_blob_v0", "declaration": ` + declaration(command) + `}`
	}
	digest := func(command string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(declaration(command)))) }
	for name, text := range map[string]string{"blobs/" + digest("blob"): file("blob"), "named": file("named"), "outdated": file("older"), "truncated": `{"decl`} {
		if err := os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	todos := `{"todo_id":"a-plain-one"}`
	for _, id := range []string{"absent", "blob", "named", "outdated", "truncated"} {
		todos += `,{"completion_validation_required":true,"completion_validation_sha256":"` + digest(id) + `","todo_id":"` + id + `"}`
	}
	got := check(t, root, server{state: `{"todos":[` + todos + `]}`}).Facts()
	if want := []any{"validation_missing", []string{"absent", "outdated", "truncated"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMissingCommandOfAFinishedTodoIsOnlyANotice(t *testing.T) {
	for _, status := range []string{"done", "deferred"} {
		todo := `{"completion_validation_required":true,"completion_validation_sha256":"00","status":"` + status + `","todo_id":"a"}`
		r := check(t, t.TempDir(), server{state: `{"todos":[` + todo + `]}`})
		if got := r.IsNotice(r.Warnings()[0]); got != (status == "done") {
			t.Errorf("for a Todo that is %s, IsNotice is %t", status, got)
		}
	}
}

package output_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// What is printed as JSON is what docs/result.schema.json says, from a wrong flag to a promoted Goal.
// The test is not beside the program's, whose binary starts thousands of times: the validator takes 4 ms to load.
func TestJSONFollowsItsSchema(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile(filepath.Join(fixture.Root(t), "docs", "result.schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	on := func(words ...string) []string {
		return append([]string{"--runtime-root=" + root, "--goal-id=harbour-crane"}, words...)
	}
	follows := func(arguments ...string) (answer struct {
		Exit       int    `json:"exit"`
		ReasonCode string `json:"reason_code"`
		Next       struct{ Argv []string }
	}) {
		t.Helper()
		if !slices.Contains(arguments, "--output=json") { // a printed command has both
			arguments = append([]string{"--output=json", "--timeout=20s"}, arguments...)
		}
		program := exec.Command(fixture.Program(t, "loopx-migrate"), arguments...)
		program.Env = append(os.Environ(), "LOOPX_MIGRATE_CONFIG=off", "LOOPX_MIGRATE_LOOPX=none")
		text, _ := program.Output() // a refusal is an answer too
		if err := json.Unmarshal(text, &answer); err != nil || answer.ReasonCode == "timeout" {
			t.Fatalf("%q printed %q: %v", arguments, text, err)
		}
		instance, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
		if err == nil {
			err = schema.Validate(instance)
		}
		if err != nil {
			t.Errorf("%q: %v\n%s", arguments, err, text)
		}
		return answer
	}
	follows("status", "--no-such-flag")
	follows("version")
	follows(on("inspect")...)
	follows(on("rollback")...)
	preview := follows(on("freeze", "--to=sqlite:")...)
	follows(preview.Next.Argv[1:]...)
	follows(preview.Next.Argv[1:]...) // replayed
	follows(on("status")...)          // frozen
	follows(on("verify", "file:")...)
	follows(on("manifest", "show")...)
	if done := follows(follows(on("abort")...).Next.Argv[1:]...); done.Exit != 0 {
		t.Errorf("%+v", done)
	}
	follows(on("status")...)
}

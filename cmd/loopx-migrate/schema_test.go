package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// What is printed as JSON is what docs/result.schema.json says, from a wrong flag to a promoted Goal.
func TestJSONFollowsItsSchema(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile(filepath.Join(fixture.Root(t), "docs", "result.schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	on := []string{"--runtime-root=" + root, "--goal-id=harbour-crane"}
	follows := func(arguments ...string) object {
		t.Helper()
		answer, text := said(t, arguments...)
		instance, err := jsonschema.UnmarshalJSON(strings.NewReader(text))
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
	follows(with(on, "inspect")...)
	follows(with(on, "rollback")...)
	preview := follows(with(on, "freeze", "--to=sqlite:")...)
	follows(preview.Next.Argv[1:]...)
	follows(preview.Next.Argv[1:]...) // replayed
	follows(with(on, "status")...)    // frozen
	follows(with(on, "verify", "file:")...)
	follows(with(on, "manifest", "show")...)
	if done := follows(follows(with(on, "abort")...).Next.Argv[1:]...); done.Exit != 0 {
		t.Errorf("%+v", done)
	}
	follows(with(on, "status")...)
}

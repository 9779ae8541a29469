//go:build faultinject

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// No writer fence can carry such an id.
func TestThePreviewRefusesAGoalIDWithOuterWhiteSpace(t *testing.T) {
	s := filesSituation(t, filepath.Join(t.TempDir(), "runtime"))
	for _, id := range []string{" shop", "shop\t", "shop\u00a0", "\ufeffshop"} {
		r := s.exec(nil, append([]string{s.program, "--output=json", "--goal-id=" + id, "--runtime-root=" + s.world.root,
			"--state-file=" + s.world.state()}, filesCutover...))
		if r.ReasonCode != "goal_id_not_one_segment" || !strings.Contains(r.Sentence, "white space") {
			t.Errorf("%q: %s: %s", id, r.ReasonCode, r.Sentence)
		}
	}
}

// The test write behind the fence reads no registry that the move itself does without.
func TestACutoverIgnoresADamagedRegistryThatItDoesNotUse(t *testing.T) {
	s := filesSituation(t, filepath.Join(t.TempDir(), "runtime"))
	project := filepath.Dir(s.world.state())
	registry := filepath.Join(project, ".loopx", "registry.json")
	writeFile(t, registry, []byte(`{"goals": [{"id": "harbour-crane", "repo": "`+project+`", "state_file": "ACTIVE_GOAL_STATE.md"}]}`))
	writeFile(t, filepath.Join(s.world.root, "registry.global.json"), []byte("{"))
	if s.do(append([]string{"--registry", registry, "--loopx", "none"}, filesCutover...)...); s.world.check(s.acknowledged) != "sqlite" {
		t.Errorf("%q takes writes", s.world.accepts())
	}
}

func TestNothingIsPromotedWithoutTheWriterFence(t *testing.T) {
	s := situation(t, crossingNamed("files-promote"))
	if err := os.Remove(filepath.Join(s.world.root, "authority-transition", "file-v0", "legacy-writer-fence-"+goalHash16+".json")); err != nil {
		t.Fatal(err)
	}
	if r := s.run(nil, "promote"); r.ReasonCode != "fence_lost" {
		t.Errorf("the preview answered %s: %s", r.ReasonCode, r.Sentence)
	}
	if s.do("abort"); s.world.writable() != "legacy" {
		t.Errorf("%q takes writes", s.world.writable())
	}
}

// The Markdown files never moved, so their abort does not need the copy that the freeze made of them.
func TestAnAbortNeedsNoCopyOfTheMarkdownFiles(t *testing.T) {
	s := situation(t, crossingNamed("files-abort"))
	if err := os.RemoveAll(filepath.Join(s.world.root, "authority-transition", "loopx-migrate", goalHash16, "frozen")); err != nil {
		t.Fatal(err)
	}
	if s.do("abort"); s.world.writable() != "legacy" {
		t.Errorf("%q takes writes", s.world.writable())
	}
	s.world.check(s.acknowledged)
}

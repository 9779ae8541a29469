package loopx

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
)

func TestWhichReleasesWorkOnALayout(t *testing.T) {
	all := strings.Fields("0.5.4 1.0.0 1.0.5 1.1.0 1.2.0 1.2.1 1.2.2 1.3.0 1.4.0 2.0.0 2.1.1 2.10.0")
	sqlite, file := authority.KindSQLite, authority.KindFile
	for _, c := range []struct {
		layout      Layout
		first, last string
	}{
		{Layout{Kind: authority.KindLegacy}, "0.5.4", "1.4.0"},
		{Layout{Kind: file, Format: authority.FormatFileV0}, "1.1.0", "1.2.0"},
		{Layout{Kind: file, Format: authority.FormatFileV1}, "1.2.1", "2.10.0"},
		{Layout{Kind: file, Format: authority.FormatFileV1, Selected: true}, "1.2.2", "2.10.0"},
		{Layout{Kind: sqlite, Selected: true, Fence: fence.WriterFenceSchema}, "1.1.0", "2.10.0"},
		{Layout{Kind: authority.KindPostgreSQL, Selected: true}, "2.0.0", "2.10.0"},
		{Layout{Kind: sqlite, Fence: fence.NewGoalFenceSchema}, "1.3.0", "2.10.0"},
		{Layout{Kind: sqlite, Fence: fence.ColdImportFenceSchema}, "1.4.0", "2.10.0"},
		{Layout{Kind: sqlite, Fields: []string{"text", "completion_result"}}, "1.2.0", "2.10.0"},
		{Layout{Kind: sqlite, Fields: []string{"completion_receipt_id", "completion_result"}}, "1.3.0", "2.10.0"},
		{Layout{Kind: sqlite, Fields: []string{"invented"}}, "2.10.0", "2.10.0"},
	} {
		works := false
		for _, r := range all {
			works = works || r == c.first
			p := Release(r).Problem(c.layout)
			if (p == nil) != works || p != nil && !strings.HasPrefix(p.Detail, "LoopX "+r+" ") {
				t.Errorf("%s on %+v: %v", r, c.layout, p)
			} else if p != nil && p.Code == TooOld && c.first != "2.10.0" && !strings.Contains(p.Detail, "upgrade LoopX to "+c.first) {
				t.Errorf("%s on %+v: the remedy does not work: %v", r, c.layout, p)
			}
			works = works && r != c.last
		}
	}
}

func TestRewrittenJournalPromisesOnlyReleasesThatKnowItsFields(t *testing.T) {
	for field, want := range map[string]string{
		"text":                  "(1.1.0 at least), install that first",
		"completion_result":     "(1.2.0 at least), install that first",
		"completion_receipt_id": "in either format",
		"material_change_scope": "in either format",
	} {
		layout := Layout{Kind: authority.KindFile, Format: authority.FormatFileV1, Fields: []string{field}}
		if got := DescribeExcludedReleases(layout); !strings.Contains(got, want) {
			t.Errorf("with the field %s: %q, want %q in it", field, got, want)
		}
	}
}

func TestKnownReleases(t *testing.T) {
	for r, want := range map[Release]bool{"0.5.1": true, "1.2.3": true, "2.1.1": true,
		"2.2.0": true, "2.3.0": true, "2.4.2": true, "2.4.10": true, "2.4.11": false, "2.5.0": false,
		"": false, "1.2.5": false, "1.5.0": false, "2.1.1rc1": false, "2.1.1.dev3+g1": false, "2.1.2": false, "10.0.0": false} {
		if r.Known() != want {
			t.Errorf("%q is known: %v", r, !want)
		}
	}
}

func TestFind(t *testing.T) {
	const launcher, wrapper = "exit 1\nfrom loopx.entrypoint import main", "echo loopx 1.3.0"
	for name, c := range map[string]struct {
		script, packages string
		want             Release
	}{
		"virtual environment": {launcher, "site-packages/loopx-1.2.0", "1.2.0"},
		"Debian":              {launcher, "dist-packages/loopx-1.2.4", "1.2.4"},
		"loopx-core":          {launcher, "site-packages/loopx_core-2.4.0", "2.4.0"},
		"both distributions":  {launcher, "site-packages/loopx_core-2.4.0 site-packages/loopx-2.4.0", "2.4.0"},
		"stale metadata":      {wrapper + "; exit\nfrom loopx", "site-packages/loopx-1.2.0 site-packages/loopx-1.3.0", "1.3.0"},
		"wrapper":             {wrapper, "site-packages/loopx-1.2.0", "1.3.0"},
		"another program":     {"echo hello", "", ""},
	} {
		dir := filepath.Join(t.TempDir(), "my [env]")
		folders := []string{"bin"}
		for p := range strings.FieldsSeq(c.packages) {
			folders = append(folders, "lib/python3.12/"+p+".dist-info")
		}
		for _, folder := range folders {
			if err := os.MkdirAll(filepath.Join(dir, folder), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, "bin", "loopx"), []byte("#!/bin/sh\n"+c.script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", filepath.Join(dir, "bin"))
		if p, err := new(Installation).Find(t.Context()); err != nil || p.Release != c.want || (p.Missing == "") != (c.want != "") {
			t.Errorf("%s: %+v, %v", name, p, err)
		}
		if p, err := (&Installation{Program: "loopx"}).Find(t.Context()); err != nil || p.Release != c.want {
			t.Errorf("%s, named: %+v, %v", name, p, err)
		}
		if _, err := (&Installation{Program: "lopx"}).Find(t.Context()); err == nil {
			t.Errorf("%s: a mistyped name is no error", name)
		}
		if p, err := (&Installation{Program: None}).Find(t.Context()); err != nil || p.Release != "" {
			t.Errorf("%s, ignored: %+v, %v", name, p, err)
		}
	}
}

func TestLaterFieldNeedsItsRelease(t *testing.T) {
	for field, r := range map[string]struct{ last, first Release }{
		"material_change_scope":             {"2.3.0", "2.4.0"},
		"material_change_scope_generations": {"2.1.1", "2.4.0"},
		"created_at":                        {"2.4.1", "2.4.2"},
		"supervise_recommendation":          {"2.4.9", "2.4.10"},
	} {
		layout := Layout{Kind: authority.KindSQLite, Fields: []string{field}}
		if p := r.last.Problem(layout); p == nil || !strings.HasSuffix(p.Detail, "to "+string(r.first)+" or later") {
			t.Errorf("%s with %s: %+v, want the advice to install %s", r.last, field, p, r.first)
		}
		if p := r.first.Problem(layout); p != nil {
			t.Errorf("%s with %s: %+v", r.first, field, p)
		}
	}
}

package report

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/page"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var began = time.Date(2026, 9, 1, 12, 0, 0, 0, time.UTC)

// source is a plan with its evidence, by request.
type source struct {
	record  fleet.Record
	bundles map[string][]byte
}

func (s source) Record(context.Context, string) (fleet.Record, error) { return s.record, nil }

func (s source) Evidence(_ context.Context, id string) ([]byte, error) { return s.bundles[id], nil }

// bundle is what an agent sends of a Goal: the folder of `loopx-migrate report` as a ZIP. Its page shows that Goal, or another.
func bundle(t *testing.T, goal, shown string) (seal string, packed []byte) {
	t.Helper()
	c := evidence.Contents{GoalID: goal, MadeAt: began, Manifest: &manifest.Manifest{SchemaVersion: manifest.SchemaVersion, MigrationID: "mig-1", GoalID: goal, Phase: manifest.PhasePromoted}}
	files, err := c.Files()
	if err != nil {
		t.Fatal(err)
	}
	c.GoalID = shown
	text, err := page.Render(c)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "bundle")
	index, err := evidence.Write(dir, goal, began, append(files, evidence.File{Name: evidence.FilePage, Content: text}), evidence.Private{})
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	z := zip.NewWriter(&out)
	if err := z.AddFS(os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return index.Seal.String(), out.Bytes()
}

// spring is a plan of which two Goals moved and one did not.
func spring(t *testing.T) source {
	t.Helper()
	s := source{fleet.Record{At: began, Plan: fleet.PlanState{Plan: fleet.Plan{Name: "spring", Phase: fleet.Done, MadeBy: "anna", Approved: "bert", Why: "see /srv/loopx/goals"},
		Waves: []fleet.Wave{{Verb: fleet.Cutover, Number: 1, States: map[fleet.State]int{fleet.Settled: 2, fleet.Returned: 1}}}}}, map[string][]byte{}}
	for i, goal := range []string{"crane", "../quay", "anchor"} {
		item := fleet.Item{Request: fleet.Request{ID: "id-" + string(rune('a'+i)), Plan: "spring", Verb: fleet.Cutover, Wave: 1, Key: fleet.Key{Host: "north", Registry: "harbour", Goal: goal}},
			Progress: fleet.Progress{State: fleet.Settled}}
		if goal == "anchor" {
			item.Progress = fleet.Progress{State: fleet.Returned, Code: "stall_exceeded", Sentence: "the write stall was too long"}
		} else {
			item.Seal, s.bundles[item.ID] = bundle(t, goal, goal)
		}
		s.record.Requests = append(s.record.Requests, item)
	}
	return s
}

func TestAReportChecksAsWritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "report")
	w, err := Write(t.Context(), spring(t), "spring", dir)
	if err != nil || w.Goals != 3 || len(w.Missing) != 0 || len(w.Index.Parts) != 4 {
		t.Fatalf("%+v, %v", w, err)
	}
	checked, altered, err := Check(dir)
	if err != nil || altered != nil || checked.Evidence != 2 || checked.Unproved != nil || checked.Index.Seal != w.Index.Seal {
		t.Errorf("%+v, %v, %v", checked, altered, err)
	}
	page, err := os.ReadFile(filepath.Join(dir, pageName))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"anna", "bert", "It failed and was undone", "The write stall was too long.", `<iframe sandbox src="goals/___quay-id-b/report.html"`, "left out: it held an absolute path"} {
		if !strings.Contains(string(page), want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if strings.Contains(string(page), "/srv/") {
		t.Error("the page has a path")
	}
	if _, err := Write(t.Context(), spring(t), "spring", dir); err == nil || !strings.Contains(err.Error(), "not empty") {
		t.Error("a second report into the same folder:", err)
	}
}

// Evidence that stayed on its host is named, with its place and its seal.
func TestEvidenceOnItsHost(t *testing.T) {
	s := spring(t)
	s.record.Requests[0].OnHost, s.bundles["id-a"] = true, nil
	dir := filepath.Join(t.TempDir(), "report")
	w, err := Write(t.Context(), s, "spring", dir)
	if err != nil || len(w.Missing) != 1 || !strings.Contains(w.Missing[0].Why, "is on north, in the state folder of the agent: id-a.evidence.zip") {
		t.Errorf("%v, %v", w.Missing, err)
	}
	page, err := os.ReadFile(filepath.Join(dir, pageName))
	if err != nil || !strings.Contains(string(page), "on its host: id-a.evidence.zip") {
		t.Error("the page does not say where it is:", err)
	}
	if _, altered, err := Check(dir); err != nil || altered != nil {
		t.Error(altered, err)
	}
}

// Where the move of a Goal and its way back both lack their evidence, both are named.
func TestEvidenceMissingOfBothWays(t *testing.T) {
	s := spring(t)
	s.record.Requests[0].Seal = ""
	back := s.record.Requests[0]
	back.ID, back.Verb = "id-d", fleet.Rollback
	s.record.Requests = append(s.record.Requests, back)
	w, err := Write(t.Context(), s, "spring", filepath.Join(t.TempDir(), "report"))
	if err != nil || len(w.Missing) != 2 || w.Missing[0].Verb != fleet.Cutover || w.Missing[1].Verb != fleet.Rollback || w.Missing[1].Key != back.Key {
		t.Errorf("%v, %v", w.Missing, err)
	}
}

// A page that does not say what its bundle holds is named.
func TestAPageThatLies(t *testing.T) {
	s := spring(t)
	s.record.Requests[0].Seal, s.bundles["id-a"] = bundle(t, "crane", "quay")
	dir := filepath.Join(t.TempDir(), "report")
	if _, err := Write(t.Context(), s, "spring", dir); err != nil {
		t.Fatal(err)
	}
	checked, altered, err := Check(dir)
	if err != nil || altered != nil || !slices.Equal(checked.Unproved, []string{"goals/crane-id-a/report.html"}) {
		t.Errorf("%v, %v, %v", checked.Unproved, altered, err)
	}
}

// What was altered, is missing or too much is named.
func TestAlteredReports(t *testing.T) {
	s := spring(t)
	crane, quay := "goals/crane-id-a", "goals/___quay-id-b"
	if _, altered, err := Check(filepath.Join(t.TempDir(), "mistyped")); !errors.Is(err, fs.ErrNotExist) || altered != nil {
		t.Errorf("a folder that is not there: %v, %v", altered, err)
	}
	for name, c := range map[string]struct {
		spoil func(dir string) error
		want  string // the part
	}{
		"page": {func(dir string) error { return alter(dir, pageName) }, pageName}, "record": {func(dir string) error { return alter(dir, recordName) }, recordName},
		"index": {func(dir string) error { return alter(dir, indexName) }, indexName}, "no index": {func(dir string) error { return os.Remove(filepath.Join(dir, indexName)) }, indexName},
		"evidence":    {func(dir string) error { return alter(dir, crane+"/manifest.json") }, crane + "/manifest.json"},
		"its index":   {func(dir string) error { return alter(dir, crane+"/index.json") }, crane + "/index.json"},
		"no evidence": {func(dir string) error { return os.RemoveAll(filepath.Join(dir, crane)) }, crane + "/index.json"},
		"more evidence": {func(dir string) error {
			return os.CopyFS(filepath.Join(dir, "goals/other"), os.DirFS(filepath.Join(dir, crane)))
		}, "goals/other"},
		"more": {func(dir string) error { return os.WriteFile(filepath.Join(dir, "notes"), nil, 0o600) }, "notes"},
		"exchanged": {func(dir string) error {
			return os.Rename(filepath.Join(dir, crane, "report.html"), filepath.Join(dir, quay, "other.html"))
		}, crane + "/report.html"},
	} {
		dir := filepath.Join(t.TempDir(), "report")
		if _, err := Write(t.Context(), s, "spring", dir); err != nil {
			t.Fatal(err)
		}
		if err := c.spoil(dir); err != nil {
			t.Fatal(err)
		}
		_, altered, err := Check(dir)
		if err != nil || len(altered) == 0 || !strings.HasPrefix(altered[0].Error(), c.want+": ") {
			t.Errorf("%s: %v, %v, want %s", name, altered, err, c.want)
		}
	}
}

func alter(dir, name string) error {
	path := filepath.Join(dir, name)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	text[len(text)/2] ^= 1
	return os.WriteFile(path, text, 0o600)
}

// An agent whose host was broken into can neither write elsewhere nor pass off other evidence.
func TestEvidenceThatCannotBeTrusted(t *testing.T) {
	outside := new(bytes.Buffer)
	z := zip.NewWriter(outside)
	if _, err := z.Create("../../outside"); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	_, other := bundle(t, "other", "other")
	for name, bad := range map[string][]byte{"no ZIP": []byte("x"), "outside of its folder": outside.Bytes(), "another Goal": other} {
		s := spring(t)
		s.bundles["id-a"] = bad
		dir := filepath.Join(t.TempDir(), "deep", "report")
		w, err := Write(t.Context(), s, "spring", dir)
		if err != nil || len(w.Missing) != 1 || !strings.Contains(w.Missing[0].Why, name) {
			t.Errorf("%s: %v, %v", name, w.Missing, err)
		}
		if _, altered, err := Check(dir); err != nil || altered != nil {
			t.Errorf("%s: the rest does not check: %v, %v", name, altered, err)
		}
	}
}

// Names that no folder can hold spoil the evidence of one Goal, and not the report of all.
func TestEvidenceThatCannotLieInAFolder(t *testing.T) {
	for _, names := range [][]string{{"a", "a/b"}, {strings.Repeat("a", 300)}, {"a\x00"}} {
		s := spring(t)
		var packed bytes.Buffer
		z := zip.NewWriter(&packed)
		for _, name := range names {
			if _, err := z.Create(name); err != nil {
				t.Fatal(err)
			}
		}
		if err := z.Close(); err != nil {
			t.Fatal(err)
		}
		s.bundles["id-a"] = packed.Bytes()
		w, err := Write(t.Context(), s, "spring", filepath.Join(t.TempDir(), "report"))
		if err != nil || len(w.Missing) != 1 {
			t.Errorf("%.20q: %v, %v", names, w.Missing, err)
		}
	}
}

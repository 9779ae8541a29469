package page

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/browsertest"
)

// measure serves the page and nothing else, and counts what it asks for beside itself.
func measure(t *testing.T, program, page string, width int, flags ...string) (m browsertest.Measured, resources int64) {
	t.Helper()
	var others atomic.Int64
	m = browsertest.Measure(t, program, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/page" {
			others.Add(1)
			w.WriteHeader(http.StatusNotFound)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		if _, err := w.Write([]byte(page)); err != nil {
			t.Error(err)
		}
	}), "/page", width, flags...)
	return m, others.Load()
}

// The page in a browser, at the width of a desk and of a phone, light and dark.
func TestInChromium_Slow(t *testing.T) {
	program := browsertest.Program(t)
	for _, c := range []struct {
		name  string
		of    evidence.Contents
		width int
		flags []string
	}{
		{"moved", moved(), 390, nil}, {"hostile", hostile(strings.Repeat("W", 10_000)), 390, nil}, {"hostile", hostile(strings.Repeat("W", 10_000)), 1200, nil},
		{"failed in the dark", failedSample(), 1200, []string{"--blink-settings=preferredColorScheme=0"}},
	} {
		m, resources := measure(t, program, mustRender(t, strings.ReplaceAll(c.name, " ", "-"), c.of), c.width, c.flags...)
		m.Check(t, c.name, c.width)
		if resources != 0 || m.Texts < 100 {
			t.Errorf("%s at %d: %d other files were asked for, and there are %d texts", c.name, c.width, resources, m.Texts)
		}
		if dark := len(c.flags) > 0; dark != (m.Scheme == "dark") {
			t.Errorf("%s was shown %s", c.name, m.Scheme)
		}
	}
}

// What the measurements call wrong is wrong: a page with each defect has it found.
func TestMeasurementsFindDefects_Slow(t *testing.T) {
	program := browsertest.Program(t)
	m, resources := measure(t, program, `<!doctype html><header></header><main><section><table><tr><td style="color:#bbb">faint</td></tr></table>
<div style="width:900px">wide</div><svg role="img"></svg><img src="missing.png"></section></main>`, 390)
	if m.Scroll <= 390 || len(m.Overflow) == 0 || resources == 0 || m.Captions != 1 || len(m.Unlabelled) < 2 || len(m.Contrast) != 1 || len(m.Landmarks) != 2 {
		t.Errorf("%+v", m)
	}
}

// TestScreenshots_Slow takes pictures of the page that -page names, which is how those of docs/
// were made, into the folder -keep; without them it sees that a picture can be taken.
func TestScreenshots_Slow(t *testing.T) {
	program := browsertest.Program(t)
	dir := t.TempDir()
	if *keep != "" {
		dir = *keep
	}
	text := []byte(mustRender(t, "pictured", sample()))
	if *pictured != "" {
		var err error
		if text, err = os.ReadFile(*pictured); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "pictured.html"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name          string
		width, height int
	}{{"desktop", 1200, 1750}, {"phone", 390, 1900}} {
		picture := filepath.Join(dir, "evidence-"+c.name+".png")
		browsertest.Picture(t, program, "file://"+filepath.Join(dir, "pictured.html"), picture, c.width, c.height)
		if info, err := os.Stat(picture); err != nil || info.Size() < 20_000 || info.Size() > 300_000 {
			t.Errorf("%s: %v, %+v", c.name, err, info)
		}
	}
}

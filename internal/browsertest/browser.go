// Package browsertest opens pages in Chromium and measures them: tests of what people read use it.
package browsertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"html"
	"image"
	"image/draw"
	"image/png"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Program is the browser. Where there is none the test is skipped, unless
// LOOPX_MIGRATE_REQUIRE_CHROMIUM=1 says that it must run.
func Program(t testing.TB) string {
	t.Helper()
	for _, name := range []string{os.Getenv("LOOPX_MIGRATE_CHROMIUM"), "chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	const why = "no Chromium is installed: the page was not opened in a browser"
	if os.Getenv("LOOPX_MIGRATE_REQUIRE_CHROMIUM") == "1" {
		t.Fatal(why)
	}
	t.Skip(why)
	return ""
}

// Measured is what the browser says of a page.
type Measured struct {
	Width      int      `json:"width"`      // of the window
	Scroll     int      `json:"scroll"`     // of the document
	Overflow   []string `json:"overflow"`   // elements that reach beyond the window
	Landmarks  []string `json:"landmarks"`  // header, main, footer
	Captions   int      `json:"captions"`   // tables without a caption
	Unlabelled []string `json:"unlabelled"` // drawings and sections without a name
	Headings   []int    `json:"headings"`   // levels in order
	Contrast   []string `json:"contrast"`   // texts below 4.5 to 1
	Texts      int      `json:"texts"`      // texts whose contrast was measured
	Scheme     string   `json:"scheme"`
}

// Check reports what is wrong with a page for any reader.
func (m Measured) Check(t testing.TB, name string, width int) {
	t.Helper()
	if m.Width != width || m.Scroll > width || len(m.Overflow) > 0 {
		t.Errorf("%s at %d: the document is %d wide; beyond the window: %v", name, width, m.Scroll, m.Overflow)
	}
	if len(m.Landmarks) != 3 || m.Captions != 0 || len(m.Unlabelled) > 0 {
		t.Errorf("%s: landmarks %v, %d tables without a caption, without a name: %v", name, m.Landmarks, m.Captions, m.Unlabelled)
	}
	if len(m.Contrast) > 0 || m.Texts == 0 {
		t.Errorf("%s (%s): of %d texts too faint: %v", name, m.Scheme, m.Texts, m.Contrast)
	}
	for i, level := range m.Headings { // one h1, and no level is left out on the way down
		if (i == 0) != (level == 1) || i > 0 && level > m.Headings[i-1]+1 {
			t.Errorf("%s: heading levels %v", name, m.Headings)
			return
		}
	}
}

// probe measures the page in a frame of a given width.
const probe = `<style>body{margin:0}iframe{border:0;width:%[1]dpx;height:2000px;display:block}</style>
<iframe src="%[2]s"></iframe><script>
document.querySelector('iframe').addEventListener('load', e => {
 const w = e.target.contentWindow, d = w.document, root = d.documentElement, out = {};
 const all = [...d.body.querySelectorAll('*')];
 out.width = root.clientWidth; out.scroll = root.scrollWidth;
 out.overflow = all.filter(x => { const r = x.getBoundingClientRect(); return r.width && r.right > out.width + 1 && r.left >= 0 && !x.parentElement.closest('svg'); }) // a drawing clips its inside
  .map(x => x.tagName + '.' + x.className).slice(0, 5);
 out.landmarks = ['header', 'main', 'footer'].filter(x => d.querySelectorAll('body > ' + x).length === 1);
 out.captions = [...d.querySelectorAll('table')].filter(x => !x.caption || !x.caption.textContent.trim()).length;
 out.unlabelled = [...d.querySelectorAll('[role=img]:not([aria-label]), section:not([aria-labelledby]), svg:not([aria-hidden]):not([aria-label]), figure:not([aria-label])')].map(x => x.tagName)
  .concat([...d.querySelectorAll('[aria-labelledby]')].filter(x => !d.getElementById(x.getAttribute('aria-labelledby'))).map(x => 'dangling ' + x.getAttribute('aria-labelledby')));
 out.headings = [...d.querySelectorAll('h1,h2,h3,h4')].map(x => +x.tagName[1]);
 const rgb = c => { const m = c.match(/[\d.]+/g).map(Number); return m.length < 4 ? [...m, 1] : m; };
 const light = c => { const f = c.slice(0, 3).map(v => { v /= 255; return v <= .03928 ? v / 12.92 : ((v + .055) / 1.055) ** 2.4; }); return .2126 * f[0] + .7152 * f[1] + .0722 * f[2]; };
 const behind = x => { for (; x; x = x.parentElement) { const c = rgb(w.getComputedStyle(x).backgroundColor); if (c[3] > 0) return c; } return [255, 255, 255, 1]; };
 out.contrast = []; out.texts = 0;
 for (const x of all) {
  if (x.closest('svg') || x.closest('.skip') || ![...x.childNodes].some(n => n.nodeType === 3 && n.textContent.trim())) continue;
  const a = light(rgb(w.getComputedStyle(x).color)), b = light(behind(x)), ratio = (Math.max(a, b) + .05) / (Math.min(a, b) + .05);
  out.texts++;
  if (ratio < 4.5) out.contrast.push(x.tagName + '.' + x.className + ' ' + ratio.toFixed(2));
 }
 out.contrast = out.contrast.slice(0, 5);
 out.scheme = w.matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light';
 answer(out);
});
</script>`

// Open starts the browser with some arguments and returns what it prints.
func Open(t testing.TB, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	args = append([]string{"--headless=new", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--no-first-run", "--disable-background-networking",
		"--allow-file-access-from-files", "--user-data-dir=" + t.TempDir()}, args...)
	out, err := exec.CommandContext(ctx, program, args...).Output()
	if err != nil {
		t.Fatalf("chromium: %v", err)
	}
	return string(out)
}

// Measure opens a page of a site in a frame of some width, which the page has to allow.
func Measure(t testing.TB, program string, site http.Handler, page string, width int, flags ...string) (m Measured) {
	t.Helper()
	Ask(t, program, site, fmt.Sprintf(probe, width, html.EscapeString(page)), &m, flags...)
	return m
}

// patience is how long a browser may take on a busy machine.
const patience = 150 * time.Second

// asking begins each page of a test. The browser ends when a page is loaded, and this one is not until its
// picture comes, which the server holds back until there is an answer: no time is guessed.
const asking = `<!doctype html><meta charset="utf-8"><script>
const answer = value => fetch('/own-answer', {method: 'POST', body: JSON.stringify(value)});
</script><img src="/own-hold" alt="">`

// Ask serves a page of the test's own beside a site, opens it, and reads what its script hands to the function answer.
func Ask(t testing.TB, program string, site http.Handler, own string, answer any, flags ...string) {
	t.Helper()
	answered := make(chan []byte, 1)
	done := make(chan struct{})
	mux := http.NewServeMux()
	mux.Handle("/", site)
	mux.HandleFunc("/favicon.ico", http.NotFound) // the browser's own wish
	mux.HandleFunc("/own-page", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		if _, err := io.WriteString(w, asking+own); err != nil {
			t.Error(err)
		}
	})
	mux.HandleFunc("/own-answer", func(_ http.ResponseWriter, r *http.Request) {
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		answered <- text
		close(done)
	})
	mux.HandleFunc("/own-hold", func(http.ResponseWriter, *http.Request) {
		select {
		case <-done:
		case <-time.After(patience):
		}
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	Open(t, program, append(flags, "--window-size=1400,2000", "--dump-dom", server.URL+"/own-page")...)
	select {
	case text := <-answered:
		if err := json.Unmarshal(text, answer); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
	default:
		t.Fatal("the page gave no answer within", patience)
	}
}

// narrowest is the window that Chromium makes at least.
const narrowest = 500

// Picture takes a picture of an address. Where it is narrower than a window can be, it is taken in a frame.
func Picture(t testing.TB, program, address, path string, width, height int, flags ...string) {
	t.Helper()
	flags = append(flags, "--screenshot="+path, fmt.Sprintf("--window-size=%d,%d", max(width, narrowest), height))
	if width >= narrowest {
		Open(t, program, append(flags, address)...)
		return
	}
	frame := filepath.Join(t.TempDir(), "frame.html")
	text := fmt.Sprintf(`<!doctype html><style>body{margin:0}iframe{border:0;display:block;width:%dpx;height:%dpx}</style><iframe src="%s"></iframe>`, width, height, html.EscapeString(address))
	if err := os.WriteFile(frame, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	Open(t, program, append(flags, "file://"+frame)...)
	taken, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	whole, err := png.Decode(bytes.NewReader(taken))
	if err != nil {
		t.Fatal(err)
	}
	part := image.NewRGBA(image.Rect(0, 0, width, whole.Bounds().Dy()))
	draw.Draw(part, part.Bounds(), whole, image.Point{}, draw.Src)
	var out bytes.Buffer
	if err := png.Encode(&out, part); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}

package board

import (
	"archive/zip"
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/browsertest"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

var keep = flag.String("keep", "", "a folder for pictures of the page")

func TestMain(m *testing.M) { os.Exit(pgtest.Main(m)) }

// world is a fleet of three hosts with its page.
type world struct {
	*ledgertest.Site
	ledger  *ledger.Ledger
	handler http.Handler
	server  *httptest.Server
}

// newWorld adds each NAME=VALUE setting to the board's connection URL.
func newWorld(t testing.TB, settings ...string) *world {
	t.Helper()
	site := ledgertest.New(t, "east", "north", "south")
	address := site.DB.URL(site.Role(ledgertest.Operator), 0) // with a host name: only there the database asks for passwords
	l, err := ledger.Open(t.Context(), strings.Join(append([]string{address}, settings...), "&"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	handler, err := New(t.Context(), l, slog.New(slog.DiscardHandler), false)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return &world{site, l, handler, server}
}

// person is a browser without a script.
type person struct {
	*http.Client
	t  testing.TB
	at string
}

func (w *world) visitor(t testing.TB) *person {
	t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &person{&http.Client{Jar: jar}, t, w.server.URL}
}

// signedIn is somebody of the site who has signed in.
func (w *world) signedIn(t testing.TB, who string) *person {
	t.Helper()
	p := w.visitor(t)
	if status, text := p.post("/sign-in", "name", w.Role(who), "password", w.DB.Password(), "to", "/"); status != http.StatusOK || !strings.Contains(text, "Sign out") {
		t.Fatal(status, text)
	}
	return p
}

func (p *person) get(path string) (int, string) {
	p.t.Helper()
	answer, err := p.Get(p.at + path)
	return p.read(answer, err)
}

func (p *person) post(path string, pairs ...string) (int, string) {
	p.t.Helper()
	form := url.Values{}
	for i := 0; i < len(pairs); i += 2 {
		form.Set(pairs[i], pairs[i+1])
	}
	answer, err := p.PostForm(p.at+path, form)
	return p.read(answer, err)
}

func (p *person) read(answer *http.Response, err error) (int, string) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		p.t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

// framed is the site as somebody sees it who is signed in, in a frame of the test's page.
func (w *world) framed(p *person) http.Handler {
	at, err := url.Parse(p.at)
	if err != nil {
		p.t.Fatal(err)
	}
	cookies := p.Jar.Cookies(at)
	return http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		for _, c := range cookies {
			r.AddCookie(c)
		}
		w.handler.ServeHTTP(&frameable{out}, r)
	})
}

// frameable lets the test's page frame an answer.
type frameable struct{ http.ResponseWriter }

func (f *frameable) WriteHeader(status int) {
	f.Header().Set("Content-Security-Policy", strings.Replace(f.Header().Get("Content-Security-Policy"), "frame-ancestors 'none'", "frame-ancestors 'self' file:", 1))
	f.ResponseWriter.WriteHeader(status)
}

func TestInChromium_Slow(t *testing.T) {
	t.Parallel()
	program := browsertest.Program(t)
	w := newWorld(t)
	w.Fill(t, 500, "4 minutes")
	site := w.framed(w.signedIn(t, ledgertest.Operator))
	goal := "/goal?host=east&registry=harbour&goal=anchor-000099"
	for _, c := range []struct {
		name, page string
		width      int
		flags      []string
	}{
		{"fleet", "/", 1280, nil}, {"fleet", "/", 375, []string{"--blink-settings=preferredColorScheme=0"}}, {"goal", goal, 375, nil},
	} {
		m := browsertest.Measure(t, program, site, c.page, c.width, c.flags...)
		m.Check(t, c.name, c.width)
	}
	if *keep == "" {
		return
	}
	server := httptest.NewServer(site)
	defer server.Close()
	for name, page := range map[string]string{"fleet": "/", "goal": goal, "sign-in": "/sign-in", "queue": "/river/jobs", "rollback": "/plans/spring/rollback?part=2"} {
		browsertest.Picture(t, program, server.URL+page, filepath.Join(*keep, name+"-desk.png"), 1280, 2400, "--virtual-time-budget=3000")
		browsertest.Picture(t, program, server.URL+page, filepath.Join(*keep, name+"-phone.png"), 375, 2400, "--virtual-time-budget=3000", "--blink-settings=preferredColorScheme=0")
	}
}

// refreshing types into the filter and scrolls, lets the fleet change, and looks two refreshes later.
const refreshing = `<iframe src="/" style="width:1200px;height:900px"></iframe><script>
const wait = ms => new Promise(done => setTimeout(done, ms));
document.querySelector('iframe').addEventListener('load', async e => {
 const w = e.target.contentWindow, d = w.document, search = d.querySelector('[type=search]');
 const before = d.querySelector('h1').textContent;
 search.focus(); search.value = 'half typ'; search.scrollIntoView({block: 'center'});
 const top = search.getBoundingClientRect().top;
 await fetch('/change');
 while (d.querySelector('h1').textContent === before) await wait(50);
 answer({before, after: d.querySelector('h1').textContent,
  typed: search.value, focused: d.activeElement === search, moved: Math.round(search.getBoundingClientRect().top - top), stale: !d.getElementById('stale').hidden});
}, {once: true});
</script>`

// The page follows the fleet and leaves alone what somebody is doing.
func TestPageRefreshes_Slow(t *testing.T) {
	t.Parallel()
	program := browsertest.Program(t)
	w := newWorld(t)
	w.Fill(t, 100, "73 hours")
	site := w.framed(w.signedIn(t, ledgertest.Viewer))
	var got struct {
		Before, After, Typed string
		Focused, Stale       bool
		Moved                int
	}
	browsertest.Ask(t, program, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/change" {
			w.DB.Exec(t, "UPDATE loopx_fleet.goal SET live = true, frozen_since = NULL")
			return
		}
		site.ServeHTTP(out, r)
	}), refreshing, &got)
	if got.Before != "1 Goal is FROZEN for 3 days" || got.After != "No server runs" || got.Typed != "half typ" || !got.Focused || got.Moved != 0 || got.Stale {
		t.Errorf("%+v", got)
	}
}

func TestSigningIn(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Fill(t, 20, "1 second")
	stranger := w.visitor(t)
	for _, path := range []string{"/", "/goal?host=east&registry=harbour&goal=x", "/evidence.zip", "/evidence.html", "/river/", "/river/api/jobs"} {
		if _, text := stranger.get(path); !strings.Contains(text, "<h1>Sign in</h1>") || strings.Contains(text, "harbour/") {
			t.Errorf("%s is shown to a stranger: %.200s", path, text)
		}
	}
	if status, _ := stranger.get("/metrics"); status != http.StatusUnauthorized {
		t.Error("metrics for a stranger:", status)
	}
	if status, text := stranger.get("/healthz"); status != http.StatusOK || text != "ok\n" {
		t.Errorf("%d %q", status, text)
	}
	viewer, operator := w.signedIn(t, ledgertest.Viewer), w.signedIn(t, ledgertest.Operator)
	if status, text := viewer.get("/river/"); status != http.StatusForbidden || !strings.Contains(text, "for operators") {
		t.Error("the queue for a viewer:", status)
	}
	if status, text := operator.get("/river/api/jobs?state=available"); status != http.StatusOK || !strings.Contains(text, `"data"`) {
		t.Errorf("the queue for an operator: %d %.100s", status, text)
	}
	w.DB.Exec(t, "REVOKE loopx_fleet_viewer FROM "+w.Role(ledgertest.Viewer))
	if status, text := viewer.get("/"); status != http.StatusForbidden || strings.Contains(text, "harbour") {
		t.Error("who was let go still looks:", status)
	}
	if _, text := operator.post("/sign-out"); !strings.Contains(text, "<h1>Sign in</h1>") {
		t.Errorf("%.200s", text)
	}
	if _, text := operator.get("/"); !strings.Contains(text, "<h1>Sign in</h1>") {
		t.Error("signed out, and still looks")
	}
}

// A database that hangs does not leave a page open that looks up to date.
func TestADatabaseThatHangs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "lock_timeout=0") // only the board's own limit can end the wait
	viewer := w.signedIn(t, ledgertest.Viewer)
	impatient := httptest.NewServer(withHeadersAndTimeout(w.handler, 100*time.Millisecond))
	defer impatient.Close()
	viewer.at, viewer.Timeout = impatient.URL, time.Minute
	tx, err := w.As(t, ledgertest.Owner).Pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(context.Background()) }() // it changes nothing
	if _, err := tx.Exec(t.Context(), "LOCK TABLE loopx_fleet.plan"); err != nil {
		t.Fatal(err)
	}
	if status, _ := viewer.get("/?plan=spring"); status != http.StatusServiceUnavailable {
		t.Errorf("status %d", status)
	}
}

// The evidence of a Goal can be taken away whole, and read in a frame that can do nothing.
func TestEvidence(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.Fill(t, 20, "1 second")
	var packed bytes.Buffer
	z := zip.NewWriter(&packed)
	if file, err := z.Create("report.html"); err != nil || z.Flush() != nil {
		t.Fatal(err)
	} else if _, err := io.WriteString(file, "<script>alert(1)</script>"); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	id := w.DB.Text(t, "SELECT id::text FROM loopx_fleet.request WHERE host = 'east' AND wave = 2 LIMIT 1")
	if err := w.As(t, "east").Keep(t.Context(), "east", id, "5ea1", packed.Bytes()); err != nil {
		t.Fatal(err)
	}
	viewer := w.signedIn(t, ledgertest.Viewer)
	if status, text := viewer.get("/evidence.zip?request=" + id); status != http.StatusOK || text != packed.String() {
		t.Error("ZIP:", status, len(text))
	}
	answer, err := viewer.Get(w.server.URL + "/evidence.html?request=" + id)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	if policy := answer.Header.Get("Content-Security-Policy"); answer.StatusCode != http.StatusOK || !strings.HasPrefix(policy, "sandbox; default-src 'none'") {
		t.Error("page:", answer.Status, policy)
	}
	if err := w.As(t, "east").Keep(t.Context(), "east", id, "5ea1", nil); err != nil {
		t.Fatal(err)
	}
	goal := w.DB.Text(t, "SELECT goal_id FROM loopx_fleet.request WHERE id = '"+id+"'")
	if _, text := viewer.get("/goal?host=east&registry=harbour&goal=" + goal); !strings.Contains(text, "It is on east, in the state folder of the agent: "+id+".evidence.zip") || strings.Contains(text, "/evidence.zip") {
		t.Error("the page does not say that the evidence is on its host")
	}
	for _, path := range []string{
		"/evidence.zip?request=" + id, "/evidence.zip?request=" + uuid.NewV4().String(),
		"/evidence.html?request=x", "/evidence.zip",
	} {
		if status, text := viewer.get(path); status != http.StatusNotFound || !strings.Contains(text, "There is no evidence") {
			t.Error(path, status)
		}
	}
}

func TestGuessingIsSlow(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	now := time.Now()
	d := newAuthenticator(w.ledger, false)
	d.now = func() time.Time { return now }
	try := func(address, password string) string {
		_, err := d.authenticate(t.Context(), address, w.Role(ledgertest.Viewer), password)
		return ledgertest.Reason(err)
	}
	var got []string
	for range 4 {
		got = append(got, try("192.0.2.1:1000", "wrong"))
	}
	if want := "[sign_in_refused sign_in_refused sign_in_refused too_many_tries]"; fmt.Sprint(got) != want {
		t.Error(got)
	}
	if got := try("192.0.2.1:1001", w.DB.Password()); got != "too_many_tries" {
		t.Error("the right password, too early:", got)
	}
	if got := try("192.0.2.2:1000", w.DB.Password()); got != "" {
		t.Error("somebody else is locked out:", got)
	}
	for _, step := range []struct {
		after time.Duration
		want  string
	}{{time.Second, "sign_in_refused"}, {time.Second, "too_many_tries"}, {time.Second, "sign_in_refused"}, {3 * time.Second, "too_many_tries"}} {
		now = now.Add(step.after)
		if got := try("192.0.2.1:1000", "wrong"); got != step.want {
			t.Errorf("%s later: %s, want %s", step.after, got, step.want)
		}
	}
	now = now.Add(time.Second)
	if got := try("192.0.2.1:1000", w.DB.Password()); got != "" {
		t.Error("the right password, in time:", got)
	}
	if len(d.failures) != 0 {
		t.Error("failures are kept after the right password:", d.failures)
	}
	// A try that is broken off proves nothing, and so makes nothing good.
	for range 2 {
		try("192.0.2.1:1000", "wrong")
	}
	gone, leave := context.WithCancel(t.Context())
	leave()
	for range 50 { // each is counted or not begun, by chance
		if _, err := d.authenticate(gone, "192.0.2.1:1000", w.Role(ledgertest.Viewer), "wrong"); err == nil {
			t.Fatal("somebody who left is signed in")
		}
	}
	if got := try("192.0.2.1:1000", "wrong"); got != "too_many_tries" {
		t.Error("after tries that were broken off:", got)
	}
}

// Sessions end, and their cookies are of no use to scripts and other sites.
func TestSessions(t *testing.T) {
	now := time.Now()
	d := newAuthenticator(nil, true)
	d.now = func() time.Time { return now }
	cookie := d.startSession(ledger.Person{Name: "anna"}, "secret")
	if !cookie.HttpOnly || !cookie.Secure || cookie.SameSite != http.SameSiteStrictMode || len(cookie.Value) < 26 {
		t.Errorf("%+v", cookie)
	}
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.AddCookie(cookie)
	if name, err := d.signedInName(request); name != "anna" || err != nil {
		t.Error("not signed in:", err)
	}
	for _, s := range d.sessions {
		if bytes.Contains(s.password, []byte("secret")) {
			t.Error("the password can be read in the memory")
		}
	}
	now = now.Add(12*time.Hour + time.Second)
	if name, err := d.signedInName(request); name != "" || err != nil {
		t.Error("signed in for ever:", err)
	}
}

// A new password ends the sessions that began with the old one. A database that is away ends none.
func TestANewPasswordEndsASession(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	now, role := time.Now(), w.Role(ledgertest.Viewer)
	d := newAuthenticator(w.ledger, false)
	d.now = func() time.Time { return now }
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.AddCookie(d.startSession(ledger.Person{Name: role}, w.DB.Password()))
	gone, leave := context.WithCancel(t.Context())
	leave()
	for _, step := range []struct {
		after time.Duration
		ctx   context.Context
		want  string
	}{{time.Minute, gone, ""}, {0, t.Context(), role}, {time.Minute, t.Context(), role}} {
		now = now.Add(step.after)
		if name, err := d.signedInName(request.WithContext(step.ctx)); name != step.want || (err == nil) != (step.want != "") {
			t.Errorf("after %s: %q, %v", step.after, name, err)
		}
	}
	w.DB.Exec(t, "ALTER ROLE "+role+" PASSWORD 'another'")
	if name, err := d.signedInName(request); name != role || err != nil {
		t.Error("the database is asked at each page:", err)
	}
	now = now.Add(time.Minute)
	if name, err := d.signedInName(request); name != "" || err != nil || len(d.sessions) > 0 {
		t.Errorf("still signed in as %q after a new password, %v", name, err)
	}
}

func TestSignInLeadsHere(t *testing.T) {
	for to, want := range map[string]string{"/goal?host=a&goal=b": "/goal?host=a&goal=b", "": "/", "//evil.example/x": "/", "https://evil.example": "/",
		`/\evil.example`: "/evil.example", "///evil.example": "/evil.example", "javascript:alert(1)": "/", "/%5Cevil.example": "/evil.example"} {
		if got := safeRedirectTarget(to); got != want {
			t.Errorf("%q leads to %q, want %q", to, got, want)
		}
	}
}

// What agents and people wrote is text and nothing else, wherever it stands.
func TestHostileTexts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const hostile = `"><script>alert(1)</script><img src=x onerror=alert(1)>`
	w.Fill(t, 20, "5 minutes")
	w.DB.Exec(t, `UPDATE loopx_fleet.agent SET problem = '`+hostile+`', program = '`+hostile+`'`, `UPDATE loopx_fleet.plan SET phase = 'stopped', why = '`+hostile+`'`,
		`UPDATE loopx_fleet.request SET goal_id = '`+hostile+`' WHERE goal_id LIKE 'anchor-000003'`, `UPDATE loopx_fleet.goal SET authority = '`+hostile+`', phase = '`+hostile+`'`,
		`UPDATE loopx_fleet.goal SET goal_id = '`+hostile+`' WHERE goal_id LIKE 'anchor-000003'`, `UPDATE loopx_fleet.event SET what = '`+hostile+`'`,
		`UPDATE loopx_fleet.progress SET state = 'held', said = jsonb_build_object('state', 'held', 'reason_code', '`+hostile+`', 'sentence', '`+hostile+`',
			'findings', jsonb_build_array(jsonb_build_object('code', '`+hostile+`', 'record', '`+hostile+`', 'acceptable', true)))`)
	viewer := w.signedIn(t, ledgertest.Viewer)
	for _, path := range []string{"/", "/?text=" + url.QueryEscape(hostile) + "&registry=" + url.QueryEscape(hostile), "/goal?" + url.Values{"host": {"east"}, "registry": {"harbour"}, "goal": {hostile}}.Encode()} {
		status, text := viewer.get(path)
		if status != http.StatusOK || !strings.Contains(text, "&lt;script&gt;") || strings.Contains(text, "<script>") || strings.Contains(text, "<img") {
			t.Errorf("%s: %d", path, status)
		}
	}
	out := new(bytes.Buffer)
	s, err := w.ledger.Snapshot(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	writeMetrics(out, s)
	if !strings.Contains(out.String(), `authority="\"><script>`) {
		t.Errorf("metrics: %s", out)
	}
}

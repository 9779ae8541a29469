// Package board serves a fleet's live page, River's page for the job queue, and Prometheus metrics. Operators control
// plans from the page, under their own database roles.
package board

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// Board is the HTTP server of a fleet's pages.
type Board struct {
	ledger *ledger.Ledger
	log    *slog.Logger
	auth   *authenticator

	mu    sync.Mutex
	cache map[string]cachedSnapshot // by plan
}

// cachedSnapshot is a snapshot that all requests share until it expires.
type cachedSnapshot struct {
	fleet.Snapshot
	expires time.Time
}

// Many people may keep the page open, and each page refreshes every two seconds. A snapshot is therefore cached
// for a second, or for ten times as long as it took, so that snapshots take at most a tenth of the database's
// time.
const (
	minCacheAge    = time.Second
	cacheAgeFactor = 10
)

// New returns the handler of all pages. It works until the context ends. If secure is set, cookies are sent only
// over TLS.
func New(ctx context.Context, l *ledger.Ledger, log *slog.Logger, secure bool) (http.Handler, error) {
	b := &Board{ledger: l, log: log, auth: newAuthenticator(l, secure), cache: map[string]cachedSnapshot{}}
	queue, err := b.newQueueHandler(ctx)
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { b.writeResponse(w, "text/plain", []byte("ok\n")) })
	mux.HandleFunc("GET /page.css", func(w http.ResponseWriter, _ *http.Request) { b.writeResponse(w, "text/css", pageStyle) })
	mux.HandleFunc("GET /page.js", func(w http.ResponseWriter, _ *http.Request) { b.writeResponse(w, "text/javascript", pageScript) })
	mux.HandleFunc("GET /sign-in", b.serveSignInPage)
	mux.HandleFunc("POST /sign-in", b.signIn)
	mux.HandleFunc("POST /sign-out", b.signOut)
	mux.HandleFunc("GET /metrics", b.serveMetrics)
	mux.HandleFunc("GET /{$}", b.requireSignIn(b.serveFleetPage))
	mux.HandleFunc("GET /goal", b.requireSignIn(b.serveGoalPage))
	mux.HandleFunc("GET /plans/{plan}/{action}", b.requireSignIn(b.servePreview))
	mux.HandleFunc("POST /plans/{plan}/{action}", b.requireSignIn(b.executeAction))
	mux.HandleFunc("GET /evidence.zip", b.requireSignIn(b.serveEvidenceZip))
	mux.HandleFunc("GET /evidence.html", b.requireSignIn(b.serveEvidencePage))
	mux.HandleFunc("/river/", b.requireSignIn(func(w http.ResponseWriter, r *http.Request, p ledger.Person) {
		if !p.Operator {
			b.showError(w, &p, failure.Refuse(failure.KindRefused, "permission_denied", "The queue is for operators: it can cancel jobs"))
			return
		}
		// River's script sets inline styles.
		w.Header().Set("Content-Security-Policy", strings.Replace(contentSecurityPolicy, "style-src 'self'", "style-src 'self' 'unsafe-inline'", 1))
		queue.ServeHTTP(w, r)
	}))
	return http.NewCrossOriginProtection().Handler(withHeadersAndTimeout(mux, requestTimeout)), nil
}

// contentSecurityPolicy lets a page load resources only from this server.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; frame-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// requestTimeout is how long a request may wait for the database. After that, an open page shows that it is out of date.
const requestTimeout = 20 * time.Second

// withHeadersAndTimeout adds the security headers to every response, and cancels requests that take too long.
func withHeadersAndTimeout(next http.Handler, timeout time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range map[string]string{
			"Content-Security-Policy": contentSecurityPolicy, "X-Content-Type-Options": "nosniff", "Referrer-Policy": "same-origin", "Cache-Control": "no-store",
		} {
			w.Header().Set(name, value)
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func (b *Board) writeResponse(w http.ResponseWriter, kind string, text []byte) {
	w.Header().Set("Content-Type", kind+"; charset=utf-8")
	if _, err := w.Write(text); err != nil {
		b.log.Debug("nobody waits for the answer any more", "error", err)
	}
}

// render executes a template into a buffer first, so that a failure never sends half a page.
func (b *Board) render(w http.ResponseWriter, status int, name string, data any) {
	var text bytes.Buffer
	if err := templates.ExecuteTemplate(&text, name, data); err != nil {
		b.log.Error("the page could not be made", "page", name, "error", err)
		http.Error(w, "The page could not be made.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	if _, err := w.Write(text.Bytes()); err != nil {
		b.log.Debug("nobody waits for the answer any more", "error", err)
	}
}

// showError renders an error page. The database's own message goes only to the log.
func (b *Board) showError(w http.ResponseWriter, p *ledger.Person, err error) {
	r := failure.AsRefusal(err)
	status := httpStatus(r)
	if status == http.StatusServiceUnavailable {
		b.log.Error("a page could not be shown", "error", err)
	}
	b.render(w, status, "problem", struct {
		basePage
		Problem string
	}{basePage{Title: "This cannot be shown", Person: p}, r.Sentence})
}

func httpStatus(r *failure.Refusal) int {
	switch {
	case r.Reason == "too_many_tries":
		return http.StatusTooManyRequests
	case r.Reason == "sign_in_refused":
		return http.StatusUnauthorized
	case r.Reason == "permission_denied":
		return http.StatusForbidden
	case r.Kind == failure.KindUsage:
		return http.StatusBadRequest
	case r.Kind == failure.KindConflict:
		return http.StatusConflict
	case r.Kind == failure.KindRefused:
		return http.StatusNotFound
	}
	return http.StatusServiceUnavailable
}

// snapshot returns the cached snapshot, or reads a new one if that has expired.
func (b *Board) snapshot(ctx context.Context, plan string) (fleet.Snapshot, error) {
	b.mu.Lock()
	defer b.mu.Unlock() // concurrent requests wait here and share the result
	if l, has := b.cache[plan]; has && time.Now().Before(l.expires) {
		return l.Snapshot, nil
	}
	began := time.Now()
	s, err := b.ledger.Snapshot(ctx, plan)
	if err != nil {
		return s, err
	}
	now := time.Now()
	maps.DeleteFunc(b.cache, func(_ string, l cachedSnapshot) bool { return now.After(l.expires) })
	b.cache[plan] = cachedSnapshot{s, now.Add(max(minCacheAge, cacheAgeFactor*now.Sub(began)))}
	return s, nil
}

func (b *Board) serveFleetPage(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	query := r.URL.Query()
	f := fleet.Filter{Host: query.Get("host"), Registry: query.Get("registry"), Authority: query.Get("authority"), Hold: query.Get("hold"),
		Plan: query.Get("plan"), State: query.Get("state"), Text: strings.TrimSpace(query.Get("text"))}
	s, err := b.snapshot(r.Context(), f.Plan)
	if err != nil {
		b.showError(w, &p, err)
		return
	}
	order := cmp.Or(query.Get("sort"), fleet.Orders[0])
	from, _ := strconv.Atoi(query.Get("from")) // an invalid number means the first page
	offset := max(from-1, 0)
	list, total, err := b.ledger.Goals(r.Context(), f, order, offset, goalsPerPage)
	if err != nil {
		b.showError(w, &p, err)
		return
	}
	b.render(w, http.StatusOK, "fleet", fleetPage{
		basePage: basePage{"Fleet", &p}, Snapshot: s, Notices: Notices(s), Plan: f.Plan, Plans: planViews(s.Plans, s.At), StallRows: stallRows(s.Stalls), Hosts: hostViews(s),
		FrozenGoals: countGoals(s, fleet.GoalFrozen),
		Filter:      f, Choices: filterFields(s, f, order), listView: newListView(list, total, offset, query),
	})
}

// keyFromQuery returns the Goal that a URL's query names.
func keyFromQuery(query url.Values) fleet.Key {
	return fleet.Key{Host: query.Get("host"), Registry: query.Get("registry"), Goal: query.Get("goal")}
}

func (b *Board) serveGoalPage(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	entry, items, err := b.ledger.History(r.Context(), keyFromQuery(r.URL.Query()))
	if err != nil {
		b.showError(w, &p, err)
		return
	}
	page := historyPage{basePage: basePage{entry.Goal.Goal, &p}, At: time.Now(), Goal: entry}
	for n, i := range items {
		view := requestView{Item: i, Outcome: Outcome(i)}
		if n == 0 {
			view.Next = Next(i)
		}
		page.Requests = append(page.Requests, view)
	}
	b.render(w, http.StatusOK, "history", page)
}

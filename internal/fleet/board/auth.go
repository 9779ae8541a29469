package board

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/subtle"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

const (
	cookieName = "loopx_fleet"
	// sessionLifetime is how long somebody stays signed in.
	sessionLifetime = 12 * time.Hour
	// passwordRecheckInterval is how often a session's password is checked with the database again.
	passwordRecheckInterval = time.Minute
	// freeTries is how often somebody may mistype a password before waiting begins.
	freeTries = 3
	// longestWait is the longest delay between attempts. It lets an attacker guess once a minute.
	longestWait = time.Minute
	// failureMemory is how long a wrong password counts towards the delay.
	failureMemory = 15 * time.Minute
	// longestName is PostgreSQL's limit for a role name, in bytes.
	longestName = 63
)

// authenticator manages sessions, and slows down password guessing.
type authenticator struct {
	ledger *ledger.Ledger
	secure bool // send cookies only over TLS
	now    func() time.Time
	// signInSlots limits concurrent sign-ins, because each takes a database connection.
	signInSlots chan struct{}

	mu       sync.Mutex
	sessions map[[sha256.Size]byte]*session // keyed by the cookie's digest, so that a memory dump reveals no cookie
	failures map[failureKey]failureCount    // failed attempts since the last correct password
}

type session struct {
	name      string
	password  []byte // masked by maskPassword
	ends      time.Time
	checkedAt time.Time // when the password was last checked with the database
}

// maskPassword XORs a password with a key stream derived from the cookie; applying it twice restores the password.
// A memory dump therefore reveals no password. Each cookie is used for only one password.
func maskPassword(password []byte, cookie string) []byte {
	veil := sha3.SumSHAKE256([]byte(cookie), len(password))
	subtle.XORBytes(veil, veil, password)
	return veil
}

// failureKey groups failed attempts by address and name. By name alone, anybody could lock out somebody else.
type failureKey struct{ address, name string }

type failureCount struct {
	times int
	next  time.Time // earliest time of the next attempt
}

func newAuthenticator(l *ledger.Ledger, secure bool) *authenticator {
	return &authenticator{ledger: l, secure: secure, now: time.Now, signInSlots: make(chan struct{}, 4), sessions: map[[sha256.Size]byte]*session{}, failures: map[failureKey]failureCount{}}
}

// authenticate checks a name and password, and returns the person.
func (d *authenticator) authenticate(ctx context.Context, address, name, password string) (ledger.Person, error) {
	select {
	case d.signInSlots <- struct{}{}:
		defer func() { <-d.signInSlots }()
	case <-ctx.Done():
		return ledger.Person{}, ctx.Err()
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	if len(name) > longestName { // names are kept in failures, so their length must be bounded
		return ledger.Person{}, failure.Refuse(failure.KindRefused, "sign_in_refused", "the database does not know this name with this password")
	}
	who := failureKey{address, name}
	if wait := d.recordAttempt(who); wait > 0 {
		return ledger.Person{}, failure.Refuse(failure.KindRefused, "too_many_tries", "There were too many wrong passwords. Try again in %d s", int(wait.Seconds())+1)
	}
	p, err := d.ledger.SignIn(ctx, name, password)
	if err == nil || failure.AsRefusal(err).Reason == "permission_denied" { // the password was correct; an interrupted attempt still counts as failed
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.failures, who)
	}
	return p, err
}

// recordAttempt counts an attempt as failed before it is made, so that concurrent attempts all count. If it is too
// early for another attempt, it returns the time to wait instead.
func (d *authenticator) recordAttempt(who failureKey) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	maps.DeleteFunc(d.failures, func(_ failureKey, w failureCount) bool { return now.Sub(w.next) > failureMemory })
	w := d.failures[who]
	if wait := w.next.Sub(now); wait > 0 {
		return wait
	}
	w.times++
	w.next = now
	if more := w.times - freeTries; more >= 0 {
		w.next = now.Add(min(time.Second<<min(more, 10), longestWait))
	}
	d.failures[who] = w
	return 0
}

// startSession starts a session and returns its cookie.
func (d *authenticator) startSession(p ledger.Person, password string) *http.Cookie {
	token := rand.Text()
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	maps.DeleteFunc(d.sessions, func(_ [sha256.Size]byte, s *session) bool { return now.After(s.ends) })
	d.sessions[sha256.Sum256([]byte(token))] = &session{p.Name, maskPassword([]byte(password), token), now.Add(sessionLifetime), now}
	return d.newCookie(token, int(sessionLifetime.Seconds()))
}

func (d *authenticator) newCookie(token string, seconds int) *http.Cookie {
	return &http.Cookie{Name: cookieName, Value: token, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: d.secure, SameSite: http.SameSiteStrictMode}
}

// signedInName returns the role that a request is signed in as, or "". A session ends when its password is no
// longer valid.
func (d *authenticator) signedInName(r *http.Request) (string, error) {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return "", nil
	}
	s, last := d.findSession(cookie.Value)
	if s == nil {
		return "", nil
	}
	if last.IsZero() {
		return s.name, nil
	}
	_, err = d.ledger.SignIn(r.Context(), s.name, string(maskPassword(s.password, cookie.Value)))
	switch {
	case err == nil:
		return s.name, nil
	case failure.AsRefusal(err).Reason == "sign_in_refused":
		d.endSession(r)
		return "", nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s.checkedAt = last
	return "", err
}

// findSession returns a cookie's session, or nil if it has ended. If the caller must check the password again,
// last is the time of the previous check; concurrent requests then skip that check.
func (d *authenticator) findSession(cookie string) (s *session, last time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, now := d.sessions[sha256.Sum256([]byte(cookie))], d.now()
	if s == nil || now.After(s.ends) {
		return nil, last
	}
	if now.Sub(s.checkedAt) >= passwordRecheckInterval {
		last, s.checkedAt = s.checkedAt, now
	}
	return s, last
}

// formToken returns the CSRF token of a session. It backs up the origin check and SameSite, which old browsers may
// not support.
func formToken(r *http.Request) string {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return rand.Text()
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte("form "+cookie.Value)))
}

// connectAsUser opens the database as the person who is signed in.
func (d *authenticator) connectAsUser(r *http.Request) (*ledger.Ledger, error) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		d.mu.Lock()
		s := d.sessions[sha256.Sum256([]byte(cookie.Value))]
		d.mu.Unlock()
		if s != nil {
			return d.ledger.As(r.Context(), s.name, string(maskPassword(s.password, cookie.Value)))
		}
	}
	return nil, failure.Refuse(failure.KindRefused, "sign_in_refused", "The session has ended")
}

func (d *authenticator) endSession(r *http.Request) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.sessions, sha256.Sum256([]byte(cookie.Value)))
	}
}

// requireSignIn lets a request through only if it is signed in with a role that still has privileges in the fleet.
func (b *Board) requireSignIn(next func(http.ResponseWriter, *http.Request, ledger.Person)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name, err := b.auth.signedInName(r)
		if name == "" && err == nil {
			http.Redirect(w, r, "/sign-in?"+url.Values{"to": {r.URL.RequestURI()}}.Encode(), http.StatusSeeOther)
			return
		}
		var p ledger.Person
		if err == nil {
			p, err = b.ledger.Person(r.Context(), name)
		}
		if err != nil {
			b.showError(w, nil, err)
			return
		}
		next(w, r, p)
	}
}

type signInPage struct {
	basePage
	Problem, To string
}

func (b *Board) serveSignInPage(w http.ResponseWriter, r *http.Request) {
	b.render(w, http.StatusOK, "signin", signInPage{basePage: basePage{Title: "Sign in"}, To: safeRedirectTarget(r.URL.Query().Get("to"))})
}

func (b *Board) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 10_000)
	to := safeRedirectTarget(r.PostFormValue("to"))
	p, err := b.auth.authenticate(r.Context(), r.RemoteAddr, r.PostFormValue("name"), r.PostFormValue("password"))
	if err != nil {
		refusal := failure.AsRefusal(err)
		b.log.Warn("somebody could not sign in", "name", r.PostFormValue("name"), "address", r.RemoteAddr, "reason", refusal.Reason)
		b.render(w, httpStatus(refusal), "signin", signInPage{basePage{Title: "Sign in"}, refusal.Sentence + ".", to})
		return
	}
	http.SetCookie(w, b.auth.startSession(p, r.PostFormValue("password")))
	http.Redirect(w, r, to, http.StatusSeeOther)
}

func (b *Board) signOut(w http.ResponseWriter, r *http.Request) {
	b.auth.endSession(r)
	http.SetCookie(w, b.auth.newCookie("", -1))
	http.Redirect(w, r, "/sign-in", http.StatusSeeOther)
}

// safeRedirectTarget reduces a redirect target to a path on this server. "//host" and "/\host" would lead to another one.
func safeRedirectTarget(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.Host != "" || u.Scheme != "" || u.Opaque != "" {
		return "/"
	}
	return (&url.URL{Path: "/" + strings.TrimLeft(u.Path, `/\`), RawQuery: u.RawQuery}).String()
}

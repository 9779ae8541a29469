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

	"github.com/loopx-project/loopx-migrate/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/hold"
)

const (
	cookieName = "loopx_fleet"
	// shift is how long somebody stays signed in.
	shift = 12 * time.Hour
	// glance is how long a password counts before the database is asked again whether it is still the right one.
	glance = time.Minute
	// freeTries is how often somebody may mistype a password before waiting begins.
	freeTries = 3
	// longestWait is that before the next try. It lets an attacker guess once a minute.
	longestWait = time.Minute
	// forgotten is after how long a wrong password no longer counts.
	forgotten = 15 * time.Minute
	// longestName is that of a role in PostgreSQL, in bytes.
	longestName = 63
)

// door knows who is signed in, and slows down who guesses.
type door struct {
	ledger *ledger.Ledger
	secure bool // cookies travel through TLS alone
	now    func() time.Time
	// tries lets a few people sign in at a time, since each takes a connection to the database.
	tries chan struct{}

	mu       sync.Mutex
	sessions map[[sha256.Size]byte]*session // by the digest of the cookie: whoever reads the memory has no cookie
	failures map[failure]wrong              // since the last right one
}

type session struct {
	name     string
	password []byte // veiled
	ends     time.Time
	seen     time.Time // when the database was asked last
}

// veiled hides a password, and shows it again, by a cookie: whoever reads the memory has no password, either. Each
// cookie is used for one password alone.
func veiled(password []byte, cookie string) []byte {
	veil := sha3.SumSHAKE256([]byte(cookie), len(password))
	subtle.XORBytes(veil, veil, password)
	return veil
}

// failure is who failed: a name alone would let anybody lock out somebody else.
type failure struct{ address, name string }

type wrong struct {
	times int
	next  time.Time // when the next try counts
}

func newDoor(l *ledger.Ledger, secure bool) *door {
	return &door{ledger: l, secure: secure, now: time.Now, tries: make(chan struct{}, 4), sessions: map[[sha256.Size]byte]*session{}, failures: map[failure]wrong{}}
}

// open says who somebody is, if the password is right.
func (d *door) open(ctx context.Context, address, name, password string) (ledger.Person, error) {
	select {
	case d.tries <- struct{}{}:
		defer func() { <-d.tries }()
	case <-ctx.Done():
		return ledger.Person{}, ctx.Err()
	}
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	if len(name) > longestName { // it is remembered, too
		return ledger.Person{}, hold.Refuse(hold.KindRefused, "sign_in_refused", "the database does not know this name with this password")
	}
	who := failure{address, name}
	if wait := d.count(who); wait > 0 {
		return ledger.Person{}, hold.Refuse(hold.KindRefused, "too_many_tries", "There were too many wrong passwords. Try again in %d s", int(wait.Seconds())+1)
	}
	p, err := d.ledger.SignIn(ctx, name, password)
	if err == nil || hold.AsRefusal(err).Reason == "permission_denied" { // the password was right; a try that was broken off proves nothing
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.failures, who)
	}
	return p, err
}

// count takes a try as a wrong one before it is made, so that many at once do not count as one. It returns
// how long to wait instead.
func (d *door) count(who failure) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	maps.DeleteFunc(d.failures, func(_ failure, w wrong) bool { return now.Sub(w.next) > forgotten })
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

// admit begins a session and returns its cookie.
func (d *door) admit(p ledger.Person, password string) *http.Cookie {
	token := rand.Text()
	d.mu.Lock()
	defer d.mu.Unlock()
	now := d.now()
	maps.DeleteFunc(d.sessions, func(_ [sha256.Size]byte, s *session) bool { return now.After(s.ends) })
	d.sessions[sha256.Sum256([]byte(token))] = &session{p.Name, veiled([]byte(password), token), now.Add(shift), now}
	return d.cookie(token, int(shift.Seconds()))
}

func (d *door) cookie(token string, seconds int) *http.Cookie {
	return &http.Cookie{Name: cookieName, Value: token, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: d.secure, SameSite: http.SameSiteStrictMode}
}

// who is signed in as a request says, "" for nobody. A session ends with its password.
func (d *door) who(r *http.Request) (string, error) {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return "", nil
	}
	s, last := d.session(cookie.Value)
	if s == nil {
		return "", nil
	}
	if last.IsZero() {
		return s.name, nil
	}
	_, err = d.ledger.SignIn(r.Context(), s.name, string(veiled(s.password, cookie.Value)))
	switch {
	case err == nil:
		return s.name, nil
	case hold.AsRefusal(err).Reason == "sign_in_refused":
		d.leave(r)
		return "", nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s.seen = last
	return "", err
}

// session is that of a cookie, nil where it is over. Where the caller has to ask the database again, it also returns
// when that was done last; others who come meanwhile need not.
func (d *door) session(cookie string) (s *session, last time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s, now := d.sessions[sha256.Sum256([]byte(cookie))], d.now()
	if s == nil || now.After(s.ends) {
		return nil, last
	}
	if now.Sub(s.seen) >= glance {
		last, s.seen = s.seen, now
	}
	return s, last
}

// formToken proves that a form came from a page of this session. It backs up the checks of origin and SameSite,
// on which an old browser cannot be trusted.
func formToken(r *http.Request) string {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return rand.Text()
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte("form "+cookie.Value)))
}

// connect opens the database as the person who is signed in.
func (d *door) connect(r *http.Request) (*ledger.Ledger, error) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		d.mu.Lock()
		s := d.sessions[sha256.Sum256([]byte(cookie.Value))]
		d.mu.Unlock()
		if s != nil {
			return d.ledger.As(r.Context(), s.name, string(veiled(s.password, cookie.Value)))
		}
	}
	return nil, hold.Refuse(hold.KindRefused, "sign_in_refused", "The session has ended")
}

func (d *door) leave(r *http.Request) {
	if cookie, err := r.Cookie(cookieName); err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.sessions, sha256.Sum256([]byte(cookie.Value)))
	}
}

// signed lets only those through who are signed in and still have a part in the fleet.
func (b *Board) signed(next func(http.ResponseWriter, *http.Request, ledger.Person)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name, err := b.door.who(r)
		if name == "" && err == nil {
			http.Redirect(w, r, "/sign-in?"+url.Values{"to": {r.URL.RequestURI()}}.Encode(), http.StatusSeeOther)
			return
		}
		var p ledger.Person
		if err == nil {
			p, err = b.ledger.Person(r.Context(), name)
		}
		if err != nil {
			b.refuse(w, nil, err)
			return
		}
		next(w, r, p)
	}
}

type signInPage struct {
	sheet
	Problem, To string
}

func (b *Board) askWho(w http.ResponseWriter, r *http.Request) {
	b.render(w, http.StatusOK, "signin", signInPage{sheet: sheet{Title: "Sign in"}, To: here(r.URL.Query().Get("to"))})
}

func (b *Board) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, 10_000)
	to := here(r.PostFormValue("to"))
	p, err := b.door.open(r.Context(), r.RemoteAddr, r.PostFormValue("name"), r.PostFormValue("password"))
	if err != nil {
		refusal := hold.AsRefusal(err)
		b.log.Warn("somebody could not sign in", "name", r.PostFormValue("name"), "address", r.RemoteAddr, "reason", refusal.Reason)
		b.render(w, statusOf(refusal), "signin", signInPage{sheet{Title: "Sign in"}, refusal.Sentence + ".", to})
		return
	}
	http.SetCookie(w, b.door.admit(p, r.PostFormValue("password")))
	http.Redirect(w, r, to, http.StatusSeeOther)
}

func (b *Board) signOut(w http.ResponseWriter, r *http.Request) {
	b.door.leave(r)
	http.SetCookie(w, b.door.cookie("", -1))
	http.Redirect(w, r, "/sign-in", http.StatusSeeOther)
}

// here is an address of this server, whatever was asked for: "//host" and "/\host" would lead elsewhere.
func here(to string) string {
	u, err := url.Parse(to)
	if err != nil || u.Host != "" || u.Scheme != "" || u.Opaque != "" {
		return "/"
	}
	return (&url.URL{Path: "/" + strings.TrimLeft(u.Path, `/\`), RawQuery: u.RawQuery}).String()
}

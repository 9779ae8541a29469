package hook

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
)

// ConnectWord is the argument that makes the exec-gateway command connect once and print a [Login].
const ConnectWord = "connect"

// Login is the outcome of connecting as the hook's gateway does.
type Login struct {
	Identity authority.Identity `json:"store_identity"`
	// Fault is empty if the connection succeeded.
	Fault           string `json:"fault"`
	PasswordRefused bool   `json:"password_refused"`
	// Place and Primary are those of capability.Locator. Only [User.Locate] asks for them.
	Place   string `json:"place,omitempty"`
	Primary string `json:"primary,omitempty"`
	// Obstacle is what would refuse a commit to any Goal of the tenant. It too is set only by [User.Locate].
	Obstacle *writable.Finding `json:"obstacle,omitempty"`
}

// TryLogin starts program as the hook does, without this process's environment, secrets and directory, and has
// it connect to url. It returns an error if the program gave no result, as release 0.5.0 does.
func (u User) TryLogin(ctx context.Context, program, url string) (Login, error) {
	return u.runLogin(ctx, program, "--postgres="+url)
}

// Locate says which database the installed hook reaches for a Goal with the recorded URL. Place is empty if it
// reaches none.
func (u User) Locate(ctx context.Context, recorded, tenant string) Login {
	s, _ := u.readSettings() // without them the attempt fails
	login, _ := u.LocateWith(ctx, s.Program, u.Server(recorded), tenant)
	return login
}

// LocateWith is like TryLogin, and also says which database it has reached.
func (u User) LocateWith(ctx context.Context, program, url, tenant string) (Login, error) {
	return u.runLogin(ctx, program, "--postgres="+url, "--tenant="+tenant)
}

func (u User) runLogin(ctx context.Context, program string, flags ...string) (login Login, err error) {
	out, err := u.commandAsHook(ctx, program, append(flags, "exec-gateway", ConnectWord)...).Output()
	if err != nil {
		return login, err
	}
	err = json.Unmarshal(out, &login)
	return login, err
}

// ReadIdentity returns the store identity that the installed hook finds at the URL in its settings, or "".
func (u User) ReadIdentity(ctx context.Context) authority.Identity {
	s, _ := u.readSettings()                           // without them the attempt fails
	login, _ := u.TryLogin(ctx, s.Program, s.Postgres) // a failed attempt has no identity
	return login.Identity
}

// recentLogins holds the last successful login for each user and URL, so that a list of Goals
// connects once.
var recentLogins sync.Map

type recentLogin struct {
	Login
	at time.Time
}

const loginLifetime = 2 * time.Second

// FindLoginFault returns why the installed hook cannot connect for a Goal with the recorded URL. Fault is empty if it
// can connect, or if no attempt was possible.
func (u User) FindLoginFault(ctx context.Context, recorded string) Login {
	s, _ := u.readSettings() // Check reports settings that cannot be read
	url := u.Server(recorded)
	key := [2]string{u.Home, url}
	stored, _ := recentLogins.Load(key)
	if last, _ := stored.(recentLogin); url == "" || time.Since(last.at) < loginLifetime {
		return last.Login
	}
	login, err := u.TryLogin(ctx, s.Program, url)
	if err == nil && login.Fault == "" {
		recentLogins.Store(key, recentLogin{login, time.Now()})
	}
	return login
}

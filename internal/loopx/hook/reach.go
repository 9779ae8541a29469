package hook

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// The states of the hook, as JSON output names them.
const (
	Absent    = "absent"
	Installed = "installed"
	Broken    = "broken"
)

// UpgradeLoopX is the remedy for a release that is [Reach.Unfit].
const UpgradeLoopX = "upgrade LoopX to 2.0 or later, or put the agents' LoopX first on PATH"

// Reach says how this user's agents reach shared Goals: through the installed hook, through exec, or not at all.
type Reach struct {
	// State is the state of the hook. It is empty if there is no LoopX to install it into.
	State string
	// Fault says why the hook is Broken. NeedsExec is set if the hook cannot work in this installation of LoopX,
	// so that agents have to run under "loopx-migrate exec".
	Fault     string
	NeedsExec bool
	// Unfit is set if this release of LoopX cannot work on shared Goals, with the hook or under exec.
	Unfit bool
	// HookedLoopX is the folder of another installation that has the hook, if this one is Broken and never had it.
	HookedLoopX string
	// UnderExec is set if this process runs under "loopx-migrate exec", whose hook and gateway LoopX then uses.
	UnderExec bool
	// Seen is set once LoopX has opened the Goal without exec.
	Seen bool
}

// ByHook reports whether agents depend on the installed hook.
func (r Reach) ByHook() bool { return !r.UnderExec && (r.State == Installed || r.State == Broken) }

// LacksHook reports whether agents have neither the hook nor an enclosing exec.
func (r Reach) LacksHook() bool { return !r.UnderExec && r.State == Absent }

// CurrentUser is the user of this process. Its Home is empty if there is none.
func CurrentUser() User {
	home, _ := os.UserHomeDir()
	return User{home}
}

// IsUnderExec reports whether LoopX would use the gateway of an enclosing "loopx-migrate exec", and not the hook.
func (u User) IsUnderExec() bool {
	env := os.Environ()
	hasHook := u.Home != "" && u.Consented()
	return gateway.UnderExec(env) && (!hasHook || gateway.Serves(env))
}

// FindReach determines the Reach from the environment and the installed files. It does not start LoopX.
func FindReach(ctx context.Context, i *loopx.Installation) (r Reach) {
	u := CurrentUser()
	consented := u.Home != "" && u.Consented()
	r.UnderExec = u.IsUnderExec()
	p, err := i.Find(ctx)
	switch {
	case err != nil || p.Release == "" || u.Home == "" || runtime.GOOS == "windows":
	case !consented:
		r.State = Absent
	default:
		r.State = Installed
		if err := u.Check(p); err != nil {
			_, isRefused := errors.AsType[*failure.Refusal](err)
			r.Unfit = gateway.CheckLoopX(p.Path) != nil
			r.NeedsExec = isRefused && !r.Unfit
			r.HookedLoopX = u.findOtherHookedLoopX(p)
			r.State, r.Fault = Broken, gateway.Explain(err)
		}
	}
	return r
}

// findOtherHookedLoopX returns the folder of an installation that still has the hook, unless the hook was installed
// into p too. One that was changed in place is still the agents'.
func (u User) findOtherHookedLoopX(p loopx.Program) (folder string) {
	s, _ := u.readSettings() // Check reports settings that cannot be read
	own := filepath.Dir(filepath.Dir(pathname.Resolve(p.Path, "")))
	sites := sitePackages(p)
	for _, pth := range s.Lines {
		site := filepath.Dir(pth)
		prefix := filepath.Dir(filepath.Dir(filepath.Dir(site)))
		isUserSite := slices.ContainsFunc(sites, func(candidate string) bool { return u.userSite(candidate) == site })
		if pathname.Same(prefix, own) || isUserSite {
			return ""
		}
		if fileHasContent(pth, pthFileContent()) && pathname.Exists(filepath.Join(site, "loopx")) {
			folder = prefix
		}
	}
	return folder
}

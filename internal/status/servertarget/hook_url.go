package servertarget

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// HookFault is a reason why some Goals would not work through a URL of the hook.
type HookFault struct {
	Goals         []string
	Cause, Remedy string
	// WorksNow is set if those Goals work through the installed hook's present URL.
	WorksNow bool
	// IsCopy is set if agents could write there, but not to the Goals' own database.
	IsCopy bool
}

// TryHookURL returns what would keep the agents of the Goals from working if the hook had this URL. It logs in as the
// hook does, by starting program, and so sends none of this process's passwords.
func TryHookURL(ctx context.Context, goals []*storeops.Goal, installed hook.User, program, url string) (faults []HookFault) {
	t := hookTrial{hook: installed, program: program, logins: map[string]hook.Login{}}
	for _, g := range goals {
		store, isLive := selectedServer(g)
		if !isLive {
			continue
		}
		host, _ := g.Folder.LoadHost() // status reports an unreadable record
		present := installed.Server(host.Postgres)
		fault := t.findFault(ctx, g, store, url)
		isChange := installed.Consented() && present != "" && present != url
		if isChange && (fault.Cause != "" || t.areTwoDatabases(ctx, store, present, url)) {
			fault.WorksNow = t.findFault(ctx, g, store, present).Cause == ""
		}
		isCopy := fault.Cause == "" && t.isCopy(ctx, store, url, host.Postgres, present)
		switch {
		case fault.Cause != "":
		case fault.WorksNow && (isCopy || host.Postgres == ""):
			fault.Cause = "it names a copy of the database, and the original still takes their writes"
			fault.Remedy = "correct that URL. Only if the copy has all commits and is to replace the original, " +
				"stop or rename the original"
		case isCopy:
			fault.IsCopy = true
			fault.Cause = "it names a copy of the database, and the original still answers and may have later commits"
		case fault.WorksNow && !t.hasAllWorkOf(ctx, g, store, url, present):
			export := cmdline.GoalCommand(ctx, g.Place.GoalID(), "export --confirm",
				"--from", present, "--tenant", store.Tenant, "--to", "sqlite:FILE")
			fault.Cause = "the hook now reaches another database, which may have commits that the recorded one lacks"
			fault.Remedy = "keep the hook's URL if its database has replaced the recorded one. If it is a copy, " +
				"stop the agents, save each Goal's commits as with " + export + ", and stop or rename that copy"
		}
		if fault.Cause != "" {
			faults = addFault(faults, fault, g.Place.GoalID())
		}
	}
	return faults
}

// selectedServer returns the Goal's store if agents reach it directly in PostgreSQL.
func selectedServer(g *storeops.Goal) (store manifest.Binding, isLive bool) {
	selected := fence.ReadSelector(g.Place).Selection
	if selected == nil || selected.TenantID == "" || selected.TenantID == storename.ServiceTenant {
		return store, false
	}
	return storeops.LocateInServer(g, nil), true
}

func addFault(faults []HookFault, fault HookFault, goal string) []HookFault {
	i := slices.IndexFunc(faults, func(f HookFault) bool { return f.Cause == fault.Cause && f.WorksNow == fault.WorksNow })
	if i < 0 {
		i = len(faults)
		faults = append(faults, fault)
	}
	faults[i].Goals = append(faults[i].Goals, goal)
	return faults
}

type hookTrial struct {
	hook    hook.User
	program string
	logins  map[string]hook.Login // by URL, so that a silent server is waited for once
}

func (t hookTrial) logIn(ctx context.Context, store manifest.Binding, url string) hook.Login {
	login, known := t.logins[url]
	if !known {
		var err error
		if login, err = t.hook.LocateWith(ctx, t.program, url, store.Tenant); err != nil {
			login.Fault = "the trial connection gave no result"
		}
		t.logins[url] = login
	}
	return login
}

// findFault returns the zero value if agents could write to a Goal through url.
func (t hookTrial) findFault(ctx context.Context, g *storeops.Goal, store manifest.Binding, url string) HookFault {
	const correctURL = "correct that URL"
	switch login := t.logIn(ctx, store, url); {
	case login.PasswordRefused:
		prefix, _ := pgurl.PasswordLine(url)
		return HookFault{
			Cause:  "~/.pgpass has no valid password for it",
			Remedy: "put the line " + prefix + "PASSWORD into ~/.pgpass (mode 0600)",
		}
	case login.Fault != "":
		return HookFault{Cause: login.Fault, Remedy: correctURL}
	case login.Identity != store.Identity:
		return HookFault{
			Cause: "it names another database",
			Remedy: correctURL + "; or, to change databases, first move every Goal out of the old one " +
				"with `cutover --to sqlite`, and migrate each again once the hook has the new URL",
		}
	}
	there := *g
	if there.Server = pgurl.WithSavedPassword(url, t.hook.Home); there.Server == "" {
		return HookFault{} // this process's variables would lead elsewhere
	}
	if report, _ := writable.Server(ctx, &there, store); report.Obstacle != nil { // an error shows no obstacle
		return HookFault{Cause: report.Obstacle.Cause, Remedy: correctURL + ", or what PostgreSQL refuses"}
	}
	return HookFault{}
}

func (t hookTrial) areTwoDatabases(ctx context.Context, store manifest.Binding, first, second string) bool {
	return !pgurl.Equivalent(first, second) &&
		reconcile.AreTwoDatabases(t.logIn(ctx, store, first), t.logIn(ctx, store, second))
}

// hasAllWorkOf reports whether the database at url is known to have every commit that agents made in the other one.
func (t hookTrial) hasAllWorkOf(ctx context.Context, g *storeops.Goal, store manifest.Binding, url, other string) bool {
	var copies []reconcile.Copy
	for _, address := range []string{url, other} {
		ref := g.Live(store, driver.AccessReadOnly)
		if ref.Server = pgurl.WithSavedPassword(address, t.hook.Home); ref.Server == "" {
			return false
		}
		c, err := reconcile.Read(ctx, g, ref)
		if err != nil || c.Damaged {
			return false
		}
		copies = append(copies, c)
	}
	return len(copies[1].WorkAfter(copies[1].Shared(copies[0].History))) == 0
}

// isCopy reports whether url reaches another database than the recorded one. The hook may have a password for that only
// under another role, or at its present address.
func (t hookTrial) isCopy(ctx context.Context, store manifest.Binding, url, recorded, present string) bool {
	if recorded == "" || pgurl.SameRoute(recorded, url) {
		return false
	}
	for _, original := range []string{recorded, pgurl.WithRoleOf(recorded, url), present} {
		if t.logIn(ctx, store, original).Identity == store.Identity {
			return t.areTwoDatabases(ctx, store, original, url)
		}
	}
	return false
}

package reconcile

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/deadline"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// shellInputs are the inputs of a command that differ from what this host has recorded. Each is empty if it does not.
type shellInputs struct {
	url       string
	variables []string
	home      string // the home folder that has the agents' login, if HOME is another
	owner     string // the owner of the runtime root, if this process runs as another user
}

func (s shellInputs) isEmpty() bool {
	return s.url == "" && len(s.variables) == 0 && s.home == "" && s.owner == ""
}

// addressVariables can lead a connection to another database, or to none.
var addressVariables = []string{
	"PGHOST", "PGPORT", "PGDATABASE", "PGUSER", "PGOPTIONS", "PGSERVICE", "PGSERVICEFILE", "PGSSLNEGOTIATION",
	"PGTARGETSESSIONATTRS",
}

// listRelevantVariables returns libpq's variables that differ from the recorded URL, and can explain a reply.
func listRelevantVariables(reply serverReply, recorded string) []string {
	if reply.hasStore() {
		return nil
	}
	return slices.DeleteFunc(pgurl.VariablesThatChange(reply.url, recorded), func(name string) bool {
		return !canVariableCause(name, reply)
	})
}

// onlySettings matches options that select no project at a pooler. PostgreSQL applies them after the login.
var onlySettings = regexp.MustCompile(`^(\s*-c\s*[\w.-]+=(\\.|\S)*)+\s*$`)

func canVariableCause(name string, reply serverReply) bool {
	found := reply.cause.Condition
	isSilent := found == diagnosis.NoAnswer || found == diagnosis.Slow
	hasNoDatabase := found == diagnosis.NoDatabase || found == diagnosis.Closed || found == diagnosis.Suspended
	switch {
	case name == "PGCONNECT_TIMEOUT":
		_, wasWaitedFor := errors.AsType[*deadline.Error](reply.err)
		return found == diagnosis.NoAnswer && (wasWaitedFor || errors.Is(reply.err, context.DeadlineExceeded))
	case isSilent && slices.Contains([]string{"PGOPTIONS", "PGUSER", "PGDATABASE"}, name): // no server has read them
		return false
	case hasNoDatabase && name == "PGOPTIONS":
		return !onlySettings.MatchString(os.Getenv(name))
	case reply.err == nil, found != "" && !found.RefusesClient(), reply.cause.IsWrongPassword():
		return slices.Contains(addressVariables, name)
	}
	return true
}

// hasOwnPassword reports whether this process logs in at url with another password than that in ~/.pgpass.
func hasOwnPassword(url string) bool {
	return pgurl.HasConcealedPassword(url) || os.Getenv("PGPASSWORD") != "" || os.Getenv("PGPASSFILE") != ""
}

// findOtherOwner returns the name of the runtime root's owner, or "" if that is this process's user or unknown.
func findOtherOwner(g *storeops.Goal) string {
	owner, err := manifest.OwnerOf(g.Place.Root())
	if err != nil || owner == manifest.Principal() {
		return ""
	}
	return owner
}

// listHomes returns the folders that may have the agents' login, beginning with HOME. No record names that folder, so
// the others are the account's own, and those around the runtime root and the project. Each belongs to this user.
func listHomes(g *storeops.Goal) (homes []string) {
	own := hook.CurrentUser()
	if own.Home != "" {
		homes = append(homes, own.Home)
	}
	if own.Home != "" && own.Consented() {
		return homes
	}
	var candidates []string
	for _, dir := range []string{g.Place.Root(), g.Registration.Project} {
		for ; filepath.IsAbs(dir) && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
			candidates = append(candidates, dir)
		}
	}
	if account, err := user.Current(); err == nil {
		candidates = append(candidates, account.HomeDir)
	}
	for _, dir := range candidates {
		isListed := slices.ContainsFunc(homes, func(home string) bool { return pathname.Same(home, dir) })
		if !isListed && (hook.User{Home: dir}).HasOwnLogin() {
			homes = append(homes, dir)
		}
	}
	return homes
}

// FindHookOfOtherHome returns the home folder around a Goal that has this user's hook, if HOME has none. Otherwise it
// returns "".
func FindHookOfOtherHome(g *storeops.Goal) string {
	for _, home := range listHomes(g) {
		inside, err := filepath.Rel(home, g.Place.Root())
		isAround := err == nil && filepath.IsLocal(inside)
		if home != hook.CurrentUser().Home && isAround && (hook.User{Home: home}).Consented() {
			return home
		}
	}
	return ""
}

// failsAddedProtection reports whether the recorded server fails a protection that only a given URL demands.
func (d *DatabaseCheck) failsAddedProtection() bool {
	return d.recorded.cause.Condition == diagnosis.TLS && d.recordedLogin.ProtectedBy != ""
}

// describeInputs returns a clause that names the differing inputs, and then what the command has found with them.
func (d *DatabaseCheck) describeInputs() string {
	var clauses []string
	if d.inputs.owner != "" {
		clauses = append(clauses,
			"this command runs as "+manifest.Principal()+", and the Goal belongs to "+d.inputs.owner)
	}
	if d.inputs.home != "" {
		clauses = append(clauses, "HOME is not the folder that has the agents' login")
	}
	if d.failsAddedProtection() {
		clauses = append(clauses,
			login.NameSource(d.recordedLogin.ProtectedBy)+" demands more protection than the recorded one")
	} else if d.inputs.url != "" {
		clauses = append(clauses, login.NameSource(d.inputs.url)+" is not the Goal's recorded URL")
	}
	if len(d.inputs.variables) > 0 {
		clauses = append(clauses,
			"this shell changes the recorded connection with "+strings.Join(d.inputs.variables, " and "))
	}
	if len(clauses) == 0 {
		return d.finding.What
	}
	return strings.Join(clauses, ", and ") + ": " + d.finding.What
}

// adviseCorrection returns the remedy for the differing inputs.
func (d *DatabaseCheck) adviseCorrection() string {
	var steps []string
	if d.inputs.owner != "" {
		steps = append(steps, "run this command as "+d.inputs.owner)
	}
	if d.inputs.home != "" {
		steps = append(steps, "set HOME to "+d.inputs.home)
	}
	if len(d.inputs.variables) > 0 {
		steps = append(steps, "unset "+strings.Join(d.inputs.variables, " and "))
	}
	if d.inputs.url != "" {
		steps = append(steps, "correct or remove "+login.NameSetting(d.inputs.url))
	}
	remedy := strings.Join(steps, ", and ")
	// The password may be all that is wrong. Any other remedy of the finding would concern another database or role.
	isAtRecorded := pgurl.SameAddress(pgurl.Effective(d.used.url), d.recordedURL)
	switch {
	case remedy == "", d.failsAddedProtection(): // the recorded URL would hide what may be an attack
		return cmp.Or(d.finding.Remedy, "check this command's connection to PostgreSQL")
	case d.finding.IsWrongPassword() && isAtRecorded:
		return remedy + "; or " + d.finding.Remedy
	case d.inputs.url == "" || d.recordedURL == "":
		return remedy
	case d.recorded.hasStore():
		return remedy + "; the database answers at " + d.recordedURL
	case d.recorded.cause.IsWrongPassword():
		return remedy + "; the recorded URL is " + d.recordedURL + ", and needs its password"
	}
	return remedy + "; the recorded URL is " + d.recordedURL
}

// reportInputs makes the differing inputs the cause.
func (d *DatabaseCheck) reportInputs() {
	cause := d.describeInputs()
	switch {
	case d.foundByHook:
		cause += ". The Goal's database still answers the hook"
	case d.found.hasStore() && d.found.url == d.recorded.url:
		cause += ". The Goal's database still answers at the recorded URL"
	case d.found.hasStore():
		cause += ". The Goal's database still answers with the saved password"
	}
	hooksRole := pgurl.RoleOf(hook.CurrentUser().Server(d.recordedURL))
	isRoleRefused := d.recorded.cause.Condition.RefusesClient() && len(d.inputs.variables) == 0 && d.inputs.home == ""
	d.Finding = WrongShell
	d.Err = &login.ShellError{
		Cause:          cause,
		Remedy:         d.adviseCorrection(),
		IsURLTyped:     d.inputs.url != "" && login.SourceOf(d.inputs.url) == login.Typed,
		OnlyHookLogsIn: d.foundByHook && !d.isUnselected && isRoleRefused && hooksRole != pgurl.RoleOf(d.recordedURL),
	}
}

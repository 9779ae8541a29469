package decisions

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Report is how a joined host differs from the owner's decisions.
type Report struct {
	// Pending are the parts that are not in force on this host.
	Pending []string
	// Withheld names what the owner has and this host does not get.
	Withheld []string
	OwnStop  bool
	// Obstacle says why agents of this host get no turn, if that is known without an installation.
	Obstacle error
	// Warnings describe the fields above for users, and name the local changes that were undone recently.
	Warnings []string
	// Notices are those of the Warnings that ask nothing of this host's user.
	Notices []string
}

// Compare reports what Install would change or leave out. It writes nothing.
func (h Host) Compare(ctx context.Context, u Update) (report Report, err error) {
	r, err := h.newSyncRound(u, false)
	if err != nil {
		return report, err
	}
	r.syncParts(ctx)
	report.Obstacle = r.findInstallError(r.failedBefore)
	warn := func(text string) { report.Warnings = append(report.Warnings, text) }
	notify := func(text string) {
		warn(text)
		report.Notices = append(report.Notices, text)
	}

	var waiting []string
	for _, part := range []string{partPolicy, partGate, partCadence, partProse} {
		if r.Failures[part] == "" && !slices.Contains(r.differingParts, part) {
			continue
		}
		report.Pending = append(report.Pending, part)
		if why := cmp.Or(r.Failures[part], r.failedBefore[part]); why != "" {
			warn("The owner's " + part + " cannot be installed on this host: " + why + ".")
		} else {
			waiting = append(waiting, part)
		}
	}
	if waiting != nil {
		notify("This host differs from the serving host in: " + strings.Join(waiting, ", ") +
			". The next command of LoopX installs the owner's version.")
	}

	if len(r.unregistered) > 0 {
		notify("The serving host has not registered " + strings.Join(r.unregistered, ", ") + " yet, and refuses their leases and claims. " +
			"The next command of LoopX asks it to.")
	}

	report.OwnStop = r.ownStop
	if r.ownStop {
		notify("This host has stopped the Goal for itself, and the owner does not resume it. To work again, run `" +
			cmdline.Shell([]string{"loopx", "goal-lifecycle", "--goal-id", h.Place.GoalID(), "--operation", "resume", "--actor-kind", "owner", "--execute"}) + "`.")
	}

	byReason := map[string][]string{}
	for _, w := range r.Set.Withheld {
		report.Withheld, byReason[w.Reason] = append(report.Withheld, w.Name), append(byReason[w.Reason], w.Name)
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		notify("Not taken from the serving host, because " + reason + ": " + strings.Join(byReason[reason], ", ") + ".")
	}

	for _, part := range slices.Sorted(maps.Keys(r.Undone)) {
		u := r.Undone[part]
		if time.Since(u.At) > undoneShownFor {
			continue
		}
		text := "The owner's decision replaced " + u.What + " at " + u.At.Local().Format(human.TimeLayout) + ". Make such changes on the serving host."
		if u.Copy != "" {
			text += " A copy is in " + u.Copy + " under the runtime root."
		}
		notify(text)
	}
	return report, nil
}

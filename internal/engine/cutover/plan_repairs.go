package cutover

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// addRepairCommands adds a note for each LoopX command that clears a hold on Markdown files. Unlike the text of a
// hold, such a note is never wrapped, so it can be pasted into a shell.
func (pl planner) addRepairCommands(p *Plan, goal *markdown.Goal) {
	has := func(code string) bool {
		return slices.ContainsFunc(p.Holds, func(h hold.Hold) bool { return h.Code == code })
	}
	add := func(words ...string) {
		p.Notes = append(p.Notes, Note{human.RepairLabel, cmdline.Shell(append([]string{"loopx"}, words...))})
	}
	onGoal := "--goal-id=" + p.GoalID
	at := pl.f.Registration
	if has(markdown.CodeStateMissing) && filepath.Base(at.Path) == registry.Global && !pathname.Exists(at.Project) {
		add("retire-global-goal", onGoal, "--execute")
	}
	if isPending := has("shadow_outbox_pending"); isPending || has("shadow_capture_active") {
		journal := pl.readShadowJournal()
		isOld := strings.HasSuffix(journal.Text("schema_version"), "_v0") // later releases cannot drain into it either
		if isOld {
			const text = "releases after LoopX 1.2.0 cannot end this capture: install 1.2.0 for the command below"
			p.Notes = append(p.Notes, Note{"Shadow", text})
		}
		if isPending && !isOld {
			add("authority-shadow", "drain", onGoal) // it changes the revision that the rollback has to name
		} else if revision := journal.Text("provider_revision"); revision != "" {
			add("coordination-shadow", "rollback", onGoal, "--provider-revision="+revision, "--execute")
		}
	}
	if has("claim_owner_not_registered") {
		words := []string{"configure-goal", onGoal}
		for _, agent := range agentsAndClaimants(goal, at.Agents) { // the command replaces the whole list
			words = append(words, "--registered-agent="+agent)
		}
		add(append(words, "--execute")...)
	}
}

// readShadowJournal returns the journal that LoopX's shadow capture writes, or nil.
func (pl planner) readShadowJournal() canonical.Map {
	path := filepath.Join(pl.f.Place.Root(), "authority-shadow", "file-v0", filepath.Base(pl.f.Place.Journal()))
	text, err := system.ReadFile(path)
	if err != nil {
		return nil
	}
	journal, err := canonical.Append(nil, text)
	if err != nil || canonical.Kind(journal) != canonical.Object {
		return nil
	}
	return canonical.MapOf(journal)
}

func agentsAndClaimants(goal *markdown.Goal, registered []string) []string {
	agents := slices.Clone(registered)
	for _, row := range goal.Listing.Rows {
		owner := row.Fields.Text("claimed_by")
		isOpen := !row.Archived && !row.Done
		if owner != "" && isOpen && !slices.Contains(agents, owner) {
			agents = append(agents, owner)
		}
	}
	return agents
}

// locateMarkdownHolds gives each hold on the files the path, and if possible the line, that the user has to open.
func (pl planner) locateMarkdownHolds(holds []hold.Hold, goal *markdown.Goal) {
	places := map[[2]string]string{}
	for _, f := range slices.Backward(goal.Holds()) {
		places[[2]string{f.Code, hold.OfFinding(f, goal.Files.Goal).Record}] = pl.locateFinding(f)
	}
	for i, h := range holds {
		if place := places[[2]string{h.Code, h.Record}]; place != "" && h.Code != hold.LeaseActive {
			holds[i].Local = strings.TrimSpace(place + " " + h.Local)
		}
		project := pl.f.Registration.Project
		if h.Code == markdown.CodeStateMissing && project != "" && !pathname.Exists(project) {
			holds[i].Remedy = "correct `repo` in the registry if the project was moved or renamed; if it was deleted, `loopx retire-global-goal` removes the Goal"
		}
	}
}

func (pl planner) locateFinding(f markdown.Finding) string {
	at := pl.f.Registration
	switch {
	case f.Code == markdown.CodeEventLog:
		return cmp.Or(at.EventLogs[f.Key], filepath.Join(filepath.Dir(at.StateFile), f.Key))
	case f.File != "":
		return filepath.Join(pl.f.Place.LeaseDir(), f.File)
	case f.Line > 0:
		return at.StateFile + ":" + strconv.Itoa(f.Line)
	}
	return at.StateFile
}

// A store takes values that Markdown cannot hold, such as a note of two lines. One such value stops all updates of the
// state file, and holds a rollback to Markdown. This file has the advice for both.

// addValueRepairs adds to the plan of a rollback how to replace the values that block it, and the resume conditions
// that would stop working.
func (pl planner) addValueRepairs(ctx context.Context, p *Plan, at authority.Head) {
	var curable []*hold.Hold
	fields := map[string][]string{}
	for i, h := range p.Holds {
		isCondition := h.Code == markdown.CodeConditionUnsupported && !slices.ContainsFunc(pl.r.Accept,
			func(a manifest.Accepted) bool { return a.Hold == h.Code && cmp.Or(a.Record, h.Record) == h.Record })
		if reason.Of(h.Code).OfValue && (!h.Acceptable || isCondition) && h.Remedy == "" {
			todo, field, _ := strings.Cut(h.Record, ".")
			fields[todo] = append(fields[todo], field)
			curable = append(curable, &p.Holds[i])
		}
	}
	if curable == nil {
		return
	}
	advisor := pl.f.env().FindRepairAdvisor(ctx)
	release := advisor.NameForRepairs(at.Projection)
	byTodo := advisor.AdviseOnValues(ctx, at, fields, pl.f.Now())
	var commands []string
	for _, todo := range slices.Sorted(maps.Keys(byTodo)) {
		commands = append(commands, byTodo[todo].Commands...)
	}
	for _, command := range commands {
		p.Notes = append(p.Notes, Note{human.RepairLabel, command})
	}
	var cure, hints string
	if commands != nil {
		cure, hints = "run the listed commands with "+release+", or ", ". "+check.DescribePlaceholders(commands)
	} else if len(byTodo) > 0 {
		cure = "preview again once the leases have ended, or "
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(fields)), func(todo string) bool {
		_, isAdvised := byTodo[todo]
		return isAdvised
	})
	const named = 10 // each hold repeats the list
	if more := len(others) - named; more > 0 {
		others = append(others[:named], "and "+strconv.Itoa(more)+" more")
	}
	if len(others) > 0 {
		hints += ". No command of " + release + " is known to change " + strings.Join(others, ", ")
	}
	for _, h := range curable {
		h.Remedy = cure + "have the Todo finished, after which the hold can be accepted" + hints
		switch h.Code {
		case markdown.CodeConditionUnsupported:
			h.Remedy = cure + "accept, and change the Todo with LoopX 1.4.2 afterwards" + hints
		case reason.ValidationMissing:
			h.Remedy = "copy the command from the host that added it, or " + h.Remedy
		}
	}
}

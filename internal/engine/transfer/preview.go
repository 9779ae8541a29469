package transfer

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// describePlan fills in the plan's effects and the notes that the user needs in order to decide.
func (x *restore) describePlan() {
	p, details := &x.plan, x.plan.Notes
	made := "a portable archive, which has no prose, agents or run history"
	if x.file.FromDatabase {
		made = "a SQLite store, which has no prose, agents or run history"
	} else if !x.file.Portable {
		made = "written " + strings.Replace(x.file.Created[:min(len(x.file.Created), len("2006-01-02T15:04"))], "T", " ", 1) + " UTC"
	}
	p.Notes = []cutover.Note{newNote("Backup", made), newNote("Project", x.f.Registration.Project), newNote("Runtime root", x.f.Place.Root())}
	if x.goal.Project != "" && x.goal.Project != x.f.Registration.Project {
		x.addNote("Old project", x.goal.Project)
	}
	if !x.looksLikeProject() {
		p.Limits[limitNewProject] = "true"
		p.Notes = append(p.Notes, newProjectWarning(x.f.Registration.Project))
	}
	if len(x.restoredKinds) > 0 {
		x.addNote("Restores", strings.Join(x.restoredKinds, ", "))
	}
	p.Notes = append(p.Notes, x.differenceNotes(true)...)
	if len(x.takeValuesToReverseChoices()) > 0 {
		x.addNote("To choose", "add --take backup:PART or --take host:PART; without :PART it stands for every part that differs")
	}
	p.Notes = append(p.Notes, x.warningNotes()...)
	p.Notes = append(p.Notes, details...)
	x.noteOmissions()
	x.noteBetterWay()
	switch {
	case x.needsToSelectServer():
		x.addNote("History", "stays in PostgreSQL, under tenant "+x.here.server.binding.Tenant+"; agents on this host can work after adopt --to")
	case x.catchesUp:
		x.describeCatchUp()
	case x.keepsStore:
		x.addNote("History", "stays as it is; agents can go on working")
		p.Notes = append(p.Notes, x.laterCommitsNotes()...)
	default:
		x.describeHistory()
	}
	p.Effects = x.listEffects()
}

func (x *restore) warningNotes() (notes []cutover.Note) {
	for _, text := range append(slices.Clone(x.warnings), x.unrestorable) {
		if text != "" {
			notes = append(notes, newNote("Warning", text))
		}
	}
	return notes
}

// laterCommitsNotes offers the backup's history if the store that stays has later work.
func (x *restore) laterCommitsNotes() []cutover.Note {
	if !x.keepsStore || x.here.laterCommits == 0 {
		return nil
	}
	return []cutover.Note{newNote("Later work", human.Count(x.here.laterCommits, "commit")+" that the backup lacks; "+
		"to give that work up, restore this Goal alone with --take "+TakeHistory)}
}

func (x *restore) describeHistory() {
	if len(x.head) > 0 {
		state := head.Of(x.head)
		x.plan.Summary = cutover.Summary{Todos: len(state.Todos), Leases: len(state.Leases), Commits: x.history.Transactions,
			Bytes: x.history.Bytes, HeadBytes: int64(len(x.head))}
		for _, h := range hold.OpenWork(x.head, x.f.Now()) {
			if h.Code == hold.LeaseActive {
				x.addNote("Lease", h.Record+" stays leased to its holder")
			}
		}
	}
	if earlier := x.earlierRestore; earlier != nil {
		x.addNote("Warning", "this file was already restored here on "+earlier.At.Format("2006-01-02"))
	}
	x.addNote("Unknown", "whether the Goal had later commits or is live elsewhere; two copies cannot be merged")
}

// noteOmissions adds a note for each thing that belongs to the Goal but will not be restored.
func (x *restore) noteOmissions() {
	for _, sentence := range x.contents.Omitted {
		x.addNote(human.LeftOutLabel, sentence)
	}
	if _, external := parts.Travelling(x.goal.Entry); len(external) > 0 {
		x.addNote(human.LeftOutLabel, "the settings "+strings.Join(external, ", ")+", which name a server, an extension or a log")
	}
	absent := slices.DeleteFunc(documentPaths(x.finalEntry()), func(path string) bool {
		return pathname.Exists(pathname.Resolve(path, x.f.Registration.Project))
	})
	if len(absent) > 0 {
		x.addNote("Warning", fmt.Sprintf("agents are told to read documents that the project lacks: %.400s", strings.Join(absent, ", ")))
	}
}

func (x *restore) listEffects() (effects []string) {
	add := func(when bool, effect string) {
		if when {
			effects = append(effects, effect)
		}
	}
	replaces, markdown := !x.keepsStore, x.contents.Kind == authority.KindLegacy
	add(replaces && !markdown, human.StepRestoreHistory)
	add(replaces && markdown, "import the Todos and leases of the Markdown files into a new SQLite store, and compare both")
	add(x.catchesUp, "append the commits that the server lacks, with their receipts, and compare both histories")
	hasOwnParts := x.keepsStore || len(x.here.status.Observation.Stores()) > 0 || x.here.state != nil
	add(len(x.differences) > 0 || (hasOwnParts && !x.catchesUp),
		"keep each version that loses in the Goal's quarantine folder")
	if m := x.here.status.Manifest; m != nil && replaces {
		add(true, records.DescribeClosing(m))
	}
	add(gateway.Joined(x.f.Place), "remove this host's token for the service; the Goal is then this host's own")
	add(replaces || x.changesNonStoreParts(), human.StepRestoreFiles)
	add(replaces, human.StepSelectAndCheck)
	return effects
}

// limitNewProject marks the plan of a restore into a folder that may not be the project.
const limitNewProject = "new_project"

// NewProject reports whether a plan restores into a folder that does not look like the Goal's project.
func NewProject(p cutover.Plan) bool { return p.Limits[limitNewProject] != "" }

func newProjectWarning(folder string) cutover.Note {
	return newNote("Warning", folder+" shows no sign of the project, and becomes the folder that the Goal's agents work in")
}

// looksLikeProject reports whether the folder looks like the Goal's project. In the home folder, a repository is
// no evidence: it often holds only settings, and ~/.loopx is the runtime root.
func (x *restore) looksLikeProject() bool {
	project := x.f.Registration.Project
	if x.here.projectOrGlobalEntry() != nil || x.here.state != nil || filepath.Base(project) == filepath.Base(filepath.FromSlash(x.goal.Project)) {
		return true
	}
	if home, err := os.UserHomeDir(); err == nil && pathname.Same(pathname.Resolve(home, ""), project) {
		return false
	}
	return slices.ContainsFunc(append(documentPaths(x.goal.Entry), repositoryFolders...), func(name string) bool {
		return filepath.IsLocal(name) && pathname.Exists(filepath.Join(project, name))
	})
}

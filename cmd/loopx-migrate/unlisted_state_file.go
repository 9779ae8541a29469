package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

func (e *env) findUnlistedFiles(c locate.Choice) []discovery.UnlistedFile {
	around, err := e.readSurroundings()
	if err != nil {
		return nil
	}
	return discovery.FindUnlistedFiles(c, around)
}

// findUnlistedFilesNearby returns the unlisted state files of the enclosing project, unless c or LOOPX_REGISTRY says
// where to look for Goals.
func (e *env) findUnlistedFilesNearby(c locate.Choice) []discovery.UnlistedFile {
	if c.Registry != "" || c.RuntimeRoot != "" || e.getenv("LOOPX_REGISTRY") != "" {
		return nil
	}
	// A Goal whose store is here is found through the runtime root, or was handed over.
	return slices.DeleteFunc(e.findUnlistedFiles(locate.Choice{}), func(f discovery.UnlistedFile) bool {
		return f.HasStore
	})
}

// blameUnlistedFile replaces the error of a Goal that was not found, if the user must have meant an unlisted state
// file. It keeps the reason code and the exit status.
func (e *env) blameUnlistedFile(c locate.Choice, err error) error {
	if err == nil {
		return nil
	}
	refusal := failure.AsRefusal(err)
	_, isAmbiguous := errors.AsType[*locate.Several](err)
	codes := []string{locate.GoalOpen, locate.RootOpen, locate.RegistryOpen, "goal_not_registered", "two_state_files"}
	needsNoRegistry := c.RuntimeRoot != "" && c.Registry == ""
	if !slices.Contains(codes, refusal.Reason) || needsNoRegistry || (isAmbiguous && c.StateFile == "") {
		return err
	}
	if files := e.findUnlistedFiles(c); len(files) > 0 {
		return e.refuseUnlistedFile(refusal.Kind, refusal.Reason, files[0])
	}
	return err
}

// findUnlistedProject returns the state files of the enclosing project if it has no registry, and c selects no Goal.
// LoopX's defaults then lead to the Goals of other projects.
func (e *env) findUnlistedProject(c locate.Choice) []discovery.UnlistedFile {
	around, err := e.readSurroundings()
	if err != nil || c.GoalID != "" || c.StateFile != "" {
		return nil
	}
	if registry.Enclosing(around.Folder) != "" || pathname.Same(around.Folder, around.Home) {
		return nil
	}
	return e.findUnlistedFilesNearby(c)
}

// printUnlistedFiles names the unlisted state files of the enclosing project, when a command has chosen another Goal.
// If that Goal is of another project, the commands that are printed later name it.
func (e *env) printUnlistedFiles(g globals, chosen string) {
	if g.GoalID != "" || e.asSubcommand != nil || e.declared.RunsOtherProgram {
		return
	}
	if len(e.findUnlistedProject(g.Choice)) > 0 {
		e.typed = e.typed.WithGlobal("goal-id", chosen)
	}
	if g.output == outputJSON {
		return
	}
	for _, file := range e.findUnlistedFilesNearby(g.Choice) {
		text := screen.Prose(e.stderr, human.Clean(render.Sentence(e.describeWithAdvice(file))))
		_, _ = fmt.Fprintln(e.stderr, text) // a closed stderr must not stop the command
	}
}

func (e *env) refuseUnlistedFile(kind failure.Kind, code string, file discovery.UnlistedFile) error {
	return failure.Refuse(kind, code, "%s", describeUnlistedFile(file)).WithRemedy(e.adviseOnUnlistedFile(file))
}

func describeUnlistedFile(file discovery.UnlistedFile) string {
	return "no registry lists " + file.Name + ", the state file of " + file.GoalID
}

func (e *env) describeWithAdvice(file discovery.UnlistedFile) string {
	advice := render.Sentence(e.adviseOnUnlistedFile(file))
	return describeUnlistedFile(file) + ". " + strings.TrimSuffix(advice, ".")
}

func (e *env) adviseOnUnlistedFile(file discovery.UnlistedFile) string {
	onGoal, inRoot := "--goal-id="+file.GoalID, "--runtime-root="+file.Root
	switch {
	case file.HasStore:
		return "run " + cmdline.Split([]string{onGoal, inRoot, "status"}).InSentence() +
			", since this machine has a store with that id"
	case file.ShowsStore:
		return "the file only displays a store: `restore` a backup here, or `join` the machine that has the Goal"
	}
	connect := []string{"loopx"}
	if file.Root != "" { // the default of 1.2.0 is another folder, and LoopX 2 refuses a machine that uses both
		connect = append(connect, inRoot)
	}
	connect = append(connect, "connect", onGoal, "--project=.", "--state-file="+file.Name)
	where := ""
	if around, err := e.readSurroundings(); err != nil || around.Folder != file.Project {
		where = "in " + e.shortenPath(file.Project) + ", "
	}
	return where + "register it with LoopX 1.2.0, since current releases refuse to: `" + cmdline.Shell(connect) + "`"
}

package storeops

import (
	"errors"
	"io/fs"
	"runtime"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Authorize returns a refusal unless principal may change the Goal now. The user who owns the
// runtime root always may; every other principal needs a grant in grants.json. A grants file that
// cannot be trusted grants nothing.
func Authorize(g *Goal, principal string) error {
	owner, err := manifest.OwnerOf(g.Place.Root())
	if errors.Is(err, fs.ErrNotExist) {
		return &failure.Refusal{Kind: failure.KindRefused, Reason: "runtime_root_missing", Sentence: "the runtime root does not exist yet",
			Remedy: "mount it, or create it as the user who runs LoopX, with `" + mkdirCommand(g.Place.Root()) + "`"}
	}
	if err != nil {
		return err
	}
	if owner == principal {
		return nil
	}
	grants, _, err := g.Folder.LoadGrants()
	if err != nil && !errors.Is(err, fs.ErrPermission) {
		return err
	}
	if grants.Current(principal) != nil {
		return nil
	}
	why := "holds no grant on this Goal"
	if err != nil {
		why = "cannot read the grants on this Goal, which may hold one"
	}
	refusal := failure.Refuse(failure.KindRefused, hold.Denied, "the runtime root belongs to %s, and %s %s", owner, principal, why)
	refusal.Err = err
	return refusal
}

// PermissionHolds returns a hold if principal may not execute a plan, so that the operator learns this from
// the preview and not from the execution.
func PermissionHolds(g *Goal, principal string) ([]hold.Hold, error) {
	err := Authorize(g, principal)
	if err == nil {
		return nil, nil
	}
	refusal := failure.AsRefusal(err)
	if refusal.Reason != hold.Denied {
		return nil, err
	}
	return []hold.Hold{{Code: refusal.Reason, Record: principal, Detail: refusal.Sentence}}, nil
}

func mkdirCommand(path string) string {
	if runtime.GOOS == "windows" {
		return "mkdir '" + strings.ReplaceAll(path, "'", "''") + "'" // PowerShell
	}
	return "mkdir -p '" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

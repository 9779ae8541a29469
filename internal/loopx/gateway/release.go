package gateway

import (
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// wrappedFunctions are the LoopX functions that the hook wraps for every shared Goal, by file.
var wrappedFunctions = map[string]string{
	"coordination/local_authority_provider.ts": "openLocalAuthorityStoreHandle(",
	"coordination/local_authority_write.ts":    "withCanonicalWriter<",
	"work_items/task_lease_eligibility.ts":     "leaseOwnerRejection(",
	"coordination/todo_lifecycle_decision.ts":  "ownerIdentityEligible(",
}

// CheckLoopX refuses an installation of LoopX that lacks the names the hook relies on. It reads
// the installed source, because running LoopX would double the cost of a command. A program
// whose package is not found beside it (a wrapper script, an editable installation) passes.
func CheckLoopX(program string) error {
	installation, packages := findLoopXPackages(program)
	if len(packages) == 0 {
		return nil
	}
	for _, dir := range packages {
		has := func(file, name string) bool {
			source, err := fs.ReadFile(installation, path.Join(dir, "control_plane", file))
			return err == nil && bytes.Contains(source, []byte(name))
		}
		const provider, client = "coordination/local_authority_provider.ts", "coordination/local_authority.py"
		// LoopX 1.x has the factory, but its Python side accepts answers from local stores only.
		localOnly := has(client, `"sqlite_v0"`) && !has(client, `"postgresql_v0"`)
		fits := has(provider, "openPostgresqlStore") && !localOnly
		for file, function := range wrappedFunctions {
			fits = fits && has(file, "function "+function)
		}
		if fits {
			return nil
		}
	}
	return failure.Refuse(failure.KindRefused, "loopx_hook_mismatch",
		"the LoopX release of %q cannot work on Goals in PostgreSQL: the hook needs the interface of LoopX 2.0 and 2.1", program).
		WithRemedy("install a release that docs/loopx-releases.md lists for PostgreSQL")
}

// findLoopXPackages finds LoopX's Python package where pip, pipx and uv put it.
func findLoopXPackages(program string) (fs.FS, []string) {
	found, err := exec.LookPath(program)
	if err == nil {
		found, err = filepath.EvalSymlinks(found)
	}
	if err != nil {
		return nil, nil
	}
	installation := os.DirFS(filepath.Dir(filepath.Dir(found)))
	packages, _ := fs.Glob(installation, "lib/python*/*-packages/loopx") // fails only for a bad pattern
	windows, _ := fs.Glob(installation, "Lib/site-packages/loopx")
	return installation, append(packages, windows...)
}

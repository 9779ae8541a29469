package authority

import (
	"fmt"
	"path/filepath"
	"strings"
)

// Place gives the paths of one Goal's files under a runtime root. Its methods only compute names and do not access
// the file system. The layout is the same in LoopX 0.5.1 to 2.1.1; docs/formats.md describes it.
type Place struct {
	root string
	goal string
}

// NewPlace returns the Place of a Goal under an absolute, resolved runtime root. It refuses a Goal id that is not
// a single path segment, because its paths could escape their folder.
func NewPlace(root, goal string) (Place, error) {
	if !filepath.IsAbs(root) || filepath.Clean(root) != root {
		return Place{}, fmt.Errorf("runtime root %q is not an absolute, clean path", root)
	}
	if err := CheckGoalID(goal); err != nil {
		return Place{}, err
	}
	return Place{root: root, goal: goal}, nil
}

// CheckGoalID returns a *GoalIDError unless goal is one path segment.
func CheckGoalID(goal string) error {
	if goal == "" || goal == "." || goal == ".." || strings.ContainsAny(goal, "/\\\x00") {
		return &GoalIDError{Goal: goal}
	}
	return nil
}

// GoalIDError reports a Goal id that is not a single path segment.
type GoalIDError struct{ Goal string }

// Error names the id.
func (e *GoalIDError) Error() string {
	return fmt.Sprintf("goal id %q is not one path segment", e.Goal)
}

// Root is the runtime root.
func (p Place) Root() string { return p.root }

// GoalID returns the Goal's id.
func (p Place) GoalID() string { return p.goal }

// Rel returns path relative to the runtime root and with slashes, so that reports contain no absolute path.
func (p Place) Rel(path string) string {
	rel, err := filepath.Rel(p.root, path)
	if err != nil || strings.HasPrefix(rel, "..") {
		return filepath.Base(path)
	}
	return filepath.ToSlash(rel)
}

// Selector is the file that tells LoopX which store is the authority.
func (p Place) Selector() string {
	return filepath.Join(p.root, "authority", "provider-"+GoalHash(p.goal)+".json")
}

// FileDir is the folder of the journals. All Goals in it share one store identity.
func (p Place) FileDir() string { return filepath.Join(p.root, "authority", "file-v0") }

// Journal is the Goal's journal file in FileDir.
func (p Place) Journal() string {
	return filepath.Join(p.FileDir(), "authority-store-"+GoalHash16(p.goal)+".json")
}

// StoreIdentity is the identity file of FileDir.
func (p Place) StoreIdentity() string { return filepath.Join(p.FileDir(), "store-identity") }

// SQLiteDir is the folder of SQLite databases.
func (p Place) SQLiteDir() string { return filepath.Join(p.root, "authority", "sqlite-v0") }

// Database is the Goal's SQLite database.
func (p Place) Database() string {
	return filepath.Join(p.SQLiteDir(), "authority-"+GoalHash(p.goal)+".sqlite")
}

// Transition is the folder of writer fences and writer locks.
func (p Place) Transition() string {
	return filepath.Join(p.root, "authority-transition", "file-v0")
}

// WriterFence is the file that makes LoopX refuse writes to the Markdown files.
func (p Place) WriterFence() string {
	return filepath.Join(p.Transition(), "legacy-writer-fence-"+GoalHash16(p.goal)+".json")
}

// ShadowManagement is the folder of LoopX's shadow capture of this Goal.
func (p Place) ShadowManagement() string {
	return filepath.Join(p.Transition(), "shadow-management-"+GoalHash16(p.goal))
}

// MaintenanceLock is the lock target that LoopX takes first for every write to a store.
func (p Place) MaintenanceLock() string {
	return filepath.Join(p.ShadowManagement(), "maintenance")
}

// TodoWriterLock is the lock target of Todo writers.
func (p Place) TodoWriterLock() string {
	return filepath.Join(p.Transition(), "legacy-todo-writer-"+GoalHash16(p.goal))
}

// LeaseWriterLock is the lock target of lease writers.
func (p Place) LeaseWriterLock() string {
	return filepath.Join(p.Transition(), "legacy-task-lease-writer-"+GoalHash16(p.goal))
}

// LeaseDir is the folder of the lease files of a Goal in Markdown files.
func (p Place) LeaseDir() string {
	return filepath.Join(p.root, "goals", p.goal, "task-leases")
}

// LeaseLock is the lock target in LeaseDir.
func (p Place) LeaseLock() string { return filepath.Join(p.LeaseDir(), ".task-leases") }

// ShadowOutbox holds captured writes that were not drained into a shadow store.
func (p Place) ShadowOutbox() string {
	return filepath.Join(p.root, "authority-shadow", "outbox", p.goal)
}

// LocalProvider holds the records of LoopX's own provider migrations, of all Goals.
func (p Place) LocalProvider() string {
	return filepath.Join(p.root, "authority-transition", "local-provider")
}

// Migration is the Goal's migration folder, which belongs to this tool.
func (p Place) Migration() string {
	return filepath.Join(p.root, "authority-transition", "loopx-migrate", GoalHash16(p.goal))
}

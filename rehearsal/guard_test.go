package rehearsal

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

const fileContent = "journal"

// makeDir creates a folder with its parents, and returns its path.
func makeDir(t *testing.T, elem ...string) string {
	t.Helper()
	path := filepath.Join(elem...)
	require.NoError(t, os.MkdirAll(path, 0o700))
	return path
}

// makeFile creates a file with its parents, and returns its path.
func makeFile(t *testing.T, elem ...string) string {
	t.Helper()
	path := filepath.Join(elem...)
	makeDir(t, filepath.Dir(path))
	require.NoError(t, os.WriteFile(path, []byte(fileContent), 0o600))
	return path
}

// makeSymlink creates a link to target in a new folder, and returns its path.
func makeSymlink(t *testing.T, target string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(target, path))
	return path
}

// makeHardLink is like makeSymlink, for a hard link.
func makeHardLink(t *testing.T, target string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Link(target, path))
	return path
}

func newGuard(production ...string) *Guard { return &Guard{Paths: production} }

// requireGuardRefusal checks that the guard detected production in the given way.
func requireGuardRefusal(t *testing.T, err error, way string) {
	t.Helper()
	var refusal *GuardError
	require.ErrorAs(t, err, &refusal, "the guard did not refuse")
	assert.Equal(t, way, refusal.Way, "production was detected in the wrong way")
	assert.NotContains(t, failure.AsRefusal(err).Sentence, "("+way+")", "the message has an internal name")
	assert.Equal(t, "rehearsal_on_production", failure.AsRefusal(err).Reason, "wrong reason code")
}

func TestGuardRefusesFoldersInProduction(t *testing.T) {
	parent := t.TempDir()
	root := makeDir(t, parent, "loopx")
	inside := filepath.Dir(makeFile(t, root, "authority", "file-v0", "journal.json"))
	t.Chdir(root)

	for name, test := range map[string]struct{ path, way string }{
		"runtime root":          {root, "path"},
		"unclean path":          {root + "/authority/../", "path"},
		"relative path":         {".", "path"},
		"link to the root":      {makeSymlink(t, root), "path"},
		"subfolder":             {inside, "nested_path"},
		"nonexistent subfolder": {filepath.Join(root, "new", "one"), "nested_path"},
		"link to a subfolder":   {makeSymlink(t, inside), "nested_path"},
		"linked parent":         {filepath.Join(makeSymlink(t, parent), "loopx", "x"), "nested_path"},
	} {
		t.Run(name, func(t *testing.T) {
			requireGuardRefusal(t, newGuard(root).Folder(test.path), test.way)
		})
	}
}

func TestGuardAllowsFoldersOutsideProduction(t *testing.T) {
	parent := t.TempDir()
	root := filepath.Dir(makeFile(t, parent, "loopx", "journal.json"))
	sibling := makeDir(t, parent, "loopx-copies")
	t.Chdir(root)

	assert.NoError(t, newGuard(root).Folder(parent), "the parent was refused")
	assert.NoError(t, newGuard(root).Folder(sibling), "a folder with a similar name was refused")
}

func TestGuardResolvesLinksInProductionPaths(t *testing.T) {
	root := t.TempDir()
	requireGuardRefusal(t, newGuard(makeSymlink(t, root)).Folder(root), "path")
}

func TestGuardChecksEveryProductionPath(t *testing.T) {
	root := t.TempDir()
	missing := filepath.Join(t.TempDir(), "missing")
	requireGuardRefusal(t, newGuard(missing, root).Folder(root), "path")
}

func TestGuardChecksAPathThatWasAddedAfterItsFirstUse(t *testing.T) {
	added := t.TempDir()
	guard := newGuard(t.TempDir())
	require.NoError(t, guard.Folder(added))

	guard.Paths = append(guard.Paths, added)

	requireGuardRefusal(t, guard.Folder(added), "path")
}

func TestGuardAllowsAnIndependentCopy(t *testing.T) {
	root, copied := t.TempDir(), t.TempDir()
	makeFile(t, root, "journal.json")
	makeFile(t, copied, "journal.json")

	assert.NoError(t, newGuard(root).Copy(copied))
}

// Bind mounts and overlays are tested in internal/test/e2e.
func TestGuardRefusesACopyThatSharesAFileWithProduction(t *testing.T) {
	root := t.TempDir()
	journal := makeFile(t, root, "journal.json")
	hardLinked := filepath.Dir(makeHardLink(t, journal))
	symlinked := filepath.Dir(makeSymlink(t, journal))

	for name, test := range map[string]struct{ production, copied string }{
		"hard link":                   {root, hardLinked},
		"production is a single file": {journal, hardLinked},
		"symbolic link in the copy":   {root, symlinked},
		"symbolic link in production": {symlinked, root},
	} {
		t.Run(name, func(t *testing.T) {
			requireGuardRefusal(t, newGuard(test.production).Copy(test.copied), "inode")
		})
	}
}

// When an agent replaces a production file, a copy can get the freed inode number.
func TestGuardAllowsAReusedInodeNumber(t *testing.T) {
	root := t.TempDir()
	makeFile(t, root, "journal.json")
	guard := newGuard(root)
	require.NoError(t, guard.scanProduction())

	copied := makeFile(t, t.TempDir(), "journal.json")
	info, err := os.Stat(copied)
	require.NoError(t, err)
	guard.inodes[inodeOf(copied, info)] = "journal.json"

	assert.NoError(t, guard.Copy(filepath.Dir(copied)))
}

func TestGuardRefusesOnlyOutputFilesInProduction(t *testing.T) {
	parent := t.TempDir()
	root := makeDir(t, parent, "loopx")
	journal := makeFile(t, root, "journal.json")
	guard := newGuard(root)

	requireGuardRefusal(t, guard.Output(filepath.Join(root, "result.json")), "path")
	requireGuardRefusal(t, guard.Output(makeHardLink(t, journal)), "inode")
	assert.NoError(t, guard.Output(filepath.Join(parent, "result.json")), "a file outside was refused")
	assert.NoError(t, guard.Output(""), "a rehearsal without an output file was refused")
}

func TestGuardRefusesOnlyTheProductionDatabase(t *testing.T) {
	production := DatabaseIdentity{System: "7412", Database: "16384:loopx"}
	otherDatabase := DatabaseIdentity{System: "7412", Database: "16390:copies"}
	otherCluster := DatabaseIdentity{System: "9999", Database: "16384:loopx"}
	guard := &Guard{Servers: []DatabaseIdentity{production}}

	requireGuardRefusal(t, guard.Server(production), "database")
	assert.NoError(t, guard.Server(otherDatabase), "another database was refused")
	assert.NoError(t, guard.Server(otherCluster), "another cluster was refused")
}

// The format and its meaning are those of mountinfo in proc(5).
func TestOverlayUpperPathComesFromTheInnermostMount(t *testing.T) {
	const table = `21 1 0:20 / / rw - ext4 /dev/vda rw
40 21 0:39 / /work rw,relatime shared:7 - overlay overlay rw,lowerdir=/l,upperdir=/srv/loop\040x,workdir=/w
41 21 0:39 /in /bound rw - overlay overlay rw,lowerdir=/l,upperdir=/srv/loop\040x,workdir=/w
42 40 0:50 / /work/plain rw - tmpfs tmpfs rw
43 21 0:51 / /ro rw - overlay overlay ro,lowerdir=/a:/b
44 21 0:52 / /twice rw - overlay overlay rw,upperdir=/hidden
45 44 0:53 / /twice rw - tmpfs tmpfs rw
`
	for path, want := range map[string]string{
		"/work":         "/srv/loop x",
		"/work/a/b":     "/srv/loop x/a/b",
		"/bound/a":      "/srv/loop x/in/a",
		"/work/plain/a": "",
		"/worker":       "",
		"/ro/a":         "",
		"/twice/a":      "",
		"/elsewhere":    "",
	} {
		assert.Equal(t, want, findOverlayUpperPath(table, path), "wrong upper path for %s", path)
	}
}

package transfer_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/engine/transfer"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// version is a file as a user sees it.
type version struct {
	text       string
	executable bool
}

// tree has the files of the Goal's folders, by the names that restore gives them.
type tree map[string]version

var editedFolders = []string{"project/.loopx/goals/shop", "project/.loopx/domain-state/shop", "runtime-root/goals/shop"}

func (m *machine) pathOf(name string) string {
	return filepath.FromSlash(strings.NewReplacer("project/", m.project+"/", "runtime-root/", m.place.Root()+"/").Replace(name))
}

// tree leaves out LoopX's locks, and the two files in which a restore rewrites paths and Todos.
func (m *machine) tree(t *testing.T) tree {
	t.Helper()
	files := tree{}
	for _, folder := range editedFolders {
		require.NoError(t, os.MkdirAll(m.pathOf(folder), 0o700))
		require.NoError(t, fs.WalkDir(os.DirFS(m.pathOf(folder)), ".", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || strings.Contains(name, ".lock") || name == "ACTIVE_GOAL_STATE.md" || name == "runs/index.jsonl" {
				return err
			}
			info, err := entry.Info()
			files[folder+"/"+name] = version{read(t, m.pathOf(folder+"/"+name)), info.Mode()&0o100 != 0}
			return err
		}))
	}
	return files
}

// meddle edits, moves and deletes files and changes their modes. A name may be a file on one host and a folder on the other.
func (m *machine) meddle(t *testing.T, random *rand.Rand, steps int) {
	t.Helper()
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	anyPath := func() string {
		return m.pathOf(pick(editedFolders...) + "/" + pick("a.md", "b.yaml", "c", "c/d.sh", "e f/ü,g.txt"))
	}
	for range steps {
		path := anyPath()
		text, _ := os.ReadFile(path)
		lines := slices.Collect(strings.Lines(string(text)))
		switch step := random.IntN(9); {
		case step < 3 || len(lines) == 0:
			lines = slices.Insert(lines, random.IntN(len(lines)+1), pick("on\n", "off\n", "  on\n", "\n", "- rye\n"))
		case step == 3:
			random.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
		case step == 4:
			lines = lines[:random.IntN(len(lines))]
		case step == 5:
			_ = os.Rename(path, anyPath()) // a folder may be in the way, here and below
			continue
		case step == 6:
			require.NoError(t, os.Remove(path))
			continue
		default:
			require.NoError(t, os.Chmod(path, fs.FileMode(0o600+0o100*random.IntN(2))))
			continue
		}
		_ = os.MkdirAll(filepath.Dir(path), 0o700)
		_ = os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600)
	}
}

func TestRandomEditsOnTwoHosts_Slow(t *testing.T) {
	t.Parallel()
	seeds := 6
	if fixture.Long() && runtime.GOOS != "windows" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(61, uint64(seed)))
			sender := newMachineWithShop(t)
			sender.meddle(t, random, 40)
			if seed%3 == 0 {
				sender.checkIn(t, time.Now().Add(-time.Hour))
			}
			host := sender.clone(t)
			host.restoreTaking(sender.export(false))
			for _, handOver := range []bool{false, true} {
				sender.meddle(t, random, 25)
				host.meddle(t, random, 25)
				if random.IntN(2) == 0 { // the store is replaced too
					require.NoError(t, sender.commit(fmt.Sprint("before ", handOver)))
				}
				checkRestore(t, host, sender.tree(t), sender.export(handOver), handOver)
			}
		})
	}
}

func checkRestore(t *testing.T, host *machine, sent tree, file string, handOver bool) {
	t.Helper()
	before := host.tree(t)
	result, err := host.restored(file)
	require.NoError(t, err)
	after, said := host.tree(t), fmt.Sprint(result.Notes)
	if handOver && !maps.Equal(after, sent) {
		t.Fatalf("after the hand-over the folders have\n%v, and the sender's had\n%v", after, sent)
	}
	// others are the versions that are not in place.
	others := tree{}
	for _, versions := range []tree{before, sent} {
		for name, v := range versions {
			now, exists := after[name]
			emptied := strings.TrimSpace(v.text) == "" && strings.TrimSpace(now.text) != "" && v == before[name] && !handOver
			switch {
			case exists && now == v, emptied:
			case strings.Contains(said, "Not restored "+name+": "):
				if kept, _ := filepath.Glob(filepath.Join(host.place.Migration(), "quarantine", "*", "from-backup", name)); len(kept) == 0 {
					t.Errorf("%s is neither restored nor kept", name)
				}
			case strings.Contains(said, " "+name+": "):
				others[name] = v
			default:
				t.Errorf("%s was %v, is %v, and is not named in %s", name, v, now, said)
			}
		}
	}
	take := transfer.OtherVersions(result.Facts)
	if (take == nil) != (len(others) == 0) {
		t.Fatalf("the other versions are %v, and it prints --take %q", others, take)
	} else if take == nil {
		return
	}
	result, err = host.restored(file, take...)
	require.NoError(t, err)
	after, said = host.tree(t), fmt.Sprint(result.Notes)
	for name, v := range others {
		if now, exists := after[name]; (!exists || now != v) && !strings.Contains(said, "Not restored "+name+": ") {
			t.Errorf("after --take %q, %s is %v, want %v: %s", take, name, now, v, said)
		}
	}
}

//go:build torture && faultinject && unix

package crashtest

import (
	"bytes"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// disk knows what of a folder would still be there after a power cut. docs/testing.md says by which rules.
type disk struct {
	root      string
	now, safe names
	pending   []rename // changes of names that no folder sync has made durable, in their order
	lost      []string // those that the last power cut took back
}

// names are files and folders by their paths.
type names map[string]*node

// node is a file or a folder.
type node struct {
	folder    bool
	text      []byte // as it was written
	synced    []byte // as it is on the disk; nil for a file that was never synced
	sqliteOwn bool   // SQLite writes and syncs it itself
}

// rename is one change of names: without from a new name, without to a removed one, and with link a second one.
type rename struct {
	from, to string
	node     *node
	link     bool
}

func newDisk(t testing.TB, root string) *disk {
	d := &disk{root: root, now: names{}}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		d.now[path] = found(path, entry.IsDir())
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	d.safe = maps.Clone(d.now)
	return d
}

// found is what stands at a path, taken as durable.
func found(path string, folder bool) *node {
	n := &node{folder: folder, sqliteOwn: strings.Contains(filepath.Base(path), ".sqlite")}
	if !folder {
		n.text, _ = os.ReadFile(path)
		n.synced = append([]byte{}, n.text...)
	}
	return n
}

// know takes up what SQLite made, which no effect has told of.
func (d *disk) know(path string) *node {
	if n := d.now[path]; n != nil {
		return n
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	n := found(path, info.IsDir())
	d.now[path], d.safe[path] = n, n
	return n
}

// before has to be told of an effect that is about to take a name away.
func (d *disk) before(e faultio.Effect) {
	for path := range strings.SplitSeq(e.Label, " -> ") {
		if n := d.know(path); n != nil && n.sqliteOwn && !n.folder {
			n.text, _ = os.ReadFile(path)
		}
	}
}

// after has to be told of each effect that happened.
func (d *disk) after(e faultio.Effect) {
	from, to, _ := strings.Cut(e.Label, " -> ")
	switch e.Kind {
	case "create":
		if d.now[from] == nil {
			d.change(rename{to: from, node: &node{sqliteOwn: strings.Contains(filepath.Base(from), ".sqlite")}})
		}
	case "write", "truncate":
		if n := d.know(from); n != nil {
			n.text, _ = os.ReadFile(from)
		}
	case "sync":
		if n := d.know(from); n != nil {
			n.text, _ = os.ReadFile(from)
			n.synced = append([]byte{}, n.text...)
		}
	case "mkdir":
		d.folders(from)
	case "rename":
		d.change(rename{from: from, to: to, node: d.now[from]})
	case "link":
		d.change(rename{from: from, to: to, node: d.now[from], link: true})
	case "remove":
		d.change(rename{from: from, node: d.now[from]})
	case "syncdir":
		d.sync(from)
	}
}

func (d *disk) folders(path string) {
	if d.now[path] != nil || !strings.HasPrefix(path, d.root) {
		return
	}
	d.folders(filepath.Dir(path))
	d.change(rename{to: path, node: &node{folder: true}})
}

func (d *disk) change(c rename) {
	if c.node != nil {
		d.now.apply(c)
		d.pending = append(d.pending, c)
	}
}

// apply makes a change, with all that is below a folder.
func (n names) apply(c rename) {
	moved := names{}
	for path, below := range n {
		rest, inside := strings.CutPrefix(path, c.from)
		if c.from == "" || !inside || rest != "" && rest[0] != '/' {
			continue
		}
		moved[c.to+rest] = below
		if !c.link {
			delete(n, path)
		}
	}
	if c.to == "" {
		return
	}
	maps.Copy(n, moved)
	n[c.to] = c.node
}

func (c rename) touches(paths map[string]bool) bool { return paths[c.from] || paths[c.to] }

func (c rename) add(paths map[string]bool) {
	for _, path := range []string{c.from, c.to} {
		if path != "" {
			paths[path] = true
		}
	}
}

// sync makes the names in a folder durable, and what they came from.
func (d *disk) sync(folder string) {
	needed, durable := map[string]bool{}, make([]bool, len(d.pending))
	for i, c := range slices.Backward(d.pending) {
		in := c.from != "" && filepath.Dir(c.from) == folder || c.to != "" && filepath.Dir(c.to) == folder
		if durable[i] = in || c.touches(needed); durable[i] {
			c.add(needed)
		}
	}
	var left []rename
	for i, c := range d.pending {
		if durable[i] {
			d.safe.apply(c)
		} else {
			left = append(left, c)
		}
	}
	d.pending = left
}

// cut is what a power cut leaves: of the changes that were not synced any part that the order of their names allows,
// and of a file that was not synced nothing, zeros, a half or all.
func (d *disk) cut(rng *rand.Rand) map[string]*node {
	left, dropped := maps.Clone(d.safe), map[string]bool{}
	for _, c := range d.pending {
		if c.touches(dropped) || rng.IntN(2) == 0 {
			c.add(dropped)
			d.lost = append(d.lost, strings.ReplaceAll(c.from+" -> "+c.to, d.root+"/", ""))
			continue
		}
		left.apply(c)
	}
	for path, n := range d.now {
		if n.sqliteOwn && !n.folder {
			if text, err := os.ReadFile(path); err == nil {
				n.text = text
			}
		}
	}
	after := map[string]*node{}
	for _, path := range slices.Sorted(maps.Keys(left)) {
		if parent := after[filepath.Dir(path)]; path != d.root && (parent == nil || !parent.folder) {
			continue
		}
		n := *left[path]
		if !n.folder {
			n.text = n.survives(rng)
		}
		after[path] = &n
	}
	d.addDatabases(after)
	return after
}

// addDatabases adds the files beside a database that SQLite alone knows of.
func (d *disk) addDatabases(after map[string]*node) {
	for path, n := range maps.Clone(after) {
		if !strings.HasSuffix(path, ".sqlite") || n.folder {
			continue
		}
		delete(after, path+"-shm")
		if text, err := os.ReadFile(path + "-wal"); err == nil && d.now[path] != nil {
			after[path+"-wal"] = &node{text: text}
		} else {
			delete(after, path+"-wal")
		}
	}
}

func (n *node) survives(rng *rand.Rand) []byte {
	switch {
	case n.sqliteOwn, bytes.Equal(n.text, n.synced) && n.synced != nil:
		return n.text
	case n.synced != nil:
		return [][]byte{n.text, n.synced}[rng.IntN(2)]
	}
	return [][]byte{nil, make([]byte, len(n.text)), n.text[:len(n.text)/2], n.text}[rng.IntN(4)]
}

// layOut replaces the folder by what was left.
func (d *disk) layOut(t testing.TB, left map[string]*node) {
	entries, err := os.ReadDir(d.root)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		if err := os.RemoveAll(filepath.Join(d.root, entry.Name())); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range slices.Sorted(maps.Keys(left)) {
		switch n := left[path]; {
		case path == d.root:
		case n.folder:
			err = os.Mkdir(path, 0o700)
		default:
			err = os.WriteFile(path, n.text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	fixture.SamePlace(t, d.root)
	*d = *newDisk(t, d.root)
}

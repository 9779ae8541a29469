// Package backuptest gives tests two backups that LoopX 2.1.1 wrote, and a way to alter them.
package backuptest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	_ "embed" // the backups
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

// State is a file of loopx backup-state with three Goals. "shop" was born in SQLite and has four
// commits, a run, and a Todo that is validated by "make test". "notes" is in Markdown files of
// LoopX 0.5.2. "imp" was imported from such files.
//
//go:embed backup-state.tar.gz
var State []byte

// Import is the backup that LoopX wrote before it imported "imp".
//
//go:embed import.tar.gz
var Import []byte

// Member is one entry of a tar.gz. Size is taken from Content unless it is set.
type Member struct {
	tar.Header
	Content []byte
}

// File is a regular member.
func File(name, content string) Member {
	return Member{tar.Header{Name: name, Typeflag: tar.TypeReg}, []byte(content)}
}

// Members is the content of a tar.gz.
type Members []Member

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Unpack reads a tar.gz.
func Unpack(t testing.TB, file []byte) (all Members) {
	t.Helper()
	unzipped, err := gzip.NewReader(bytes.NewReader(file))
	must(t, err)
	for members := tar.NewReader(unzipped); ; {
		h, err := members.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		must(t, err)
		content, err := io.ReadAll(members)
		must(t, err)
		all = append(all, Member{tar.Header{Name: h.Name, Typeflag: h.Typeflag, Linkname: h.Linkname}, content})
	}
}

// Unchecked is Unpack without the checksums in the manifest, as LoopX wrote it before 2.0.
func Unchecked(t testing.TB, file []byte) Members {
	t.Helper()
	all := Unpack(t, file)
	var manifest map[string]json.RawMessage
	last := &all[len(all)-1]
	must(t, json.Unmarshal(last.Content, &manifest))
	delete(manifest, "execution")
	var err error
	last.Content, err = json.Marshal(manifest)
	must(t, err)
	return all
}

// Without drops the members whose names contain a text.
func (all Members) Without(text string) Members {
	return slices.DeleteFunc(slices.Clone(all), func(m Member) bool { return strings.Contains(m.Name, text) })
}

// With adds members at the front.
func (all Members) With(more ...Member) Members { return slices.Concat(more, all) }

// Replace replaces a text in the members whose names contain another.
func (all Members) Replace(name, old, with string) Members {
	all = slices.Clone(all)
	for i, m := range all {
		if strings.Contains(m.Name, name) {
			all[i].Content = bytes.ReplaceAll(m.Content, []byte(old), []byte(with))
		}
	}
	return all
}

// Content returns the first member whose name contains a text.
func (all Members) Content(t testing.TB, name string) []byte {
	t.Helper()
	i := slices.IndexFunc(all, func(m Member) bool { return strings.Contains(m.Name, name) })
	if i < 0 {
		t.Fatalf("there is no member %s", name)
	}
	return all[i].Content
}

// Tar writes the members without compression. It ends after a member whose Size exceeds its Content.
func (all Members) Tar(t testing.TB) []byte {
	t.Helper()
	var out bytes.Buffer
	members := tar.NewWriter(&out)
	for _, m := range all {
		m.Size = max(m.Size, int64(len(m.Content)))
		must(t, members.WriteHeader(&m.Header))
		_, err := members.Write(m.Content)
		if must(t, err); m.Size > int64(len(m.Content)) {
			return out.Bytes()
		}
	}
	must(t, members.Close())
	return out.Bytes()
}

// Pack writes a tar.gz.
func (all Members) Pack(t testing.TB) []byte {
	t.Helper()
	return Gzip(t, all.Tar(t))
}

// Gzip compresses bytes.
func Gzip(t testing.TB, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	zipped, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	must(t, err)
	_, err = zipped.Write(content)
	must(t, errors.Join(err, zipped.Close()))
	return out.Bytes()
}

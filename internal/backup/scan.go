package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Limits of a tar.gz (docs/backup.md).
const (
	maxMembers  = 500_000
	maxName     = 4096
	maxDepth    = 64
	maxFolders  = 100_000  // of one Goal
	maxNames    = 64 << 20 // all names together
	maxManifest = 128 << 20
	maxRegistry = 32 << 20
	maxSmall    = 96 << 20 // registries and selectors together
	// A file may expand to slack plus ratio times its size. Deflate cannot exceed 1,032.
	slack, ratio = 256 << 20, 400
)

// member is what the scan saw under a name.
type member struct {
	kind   byte // tar.TypeReg, tar.TypeDir, or the type of a link or pipe
	size   int64
	sha256 authority.Digest
}

// each streams the members of a tar.gz to visit. It refuses unsafe names and types, and a file
// that expands beyond its limit.
func (f *File) each(ctx context.Context, in io.Reader, visit func(name string, h *tar.Header, content io.Reader) error) error {
	unzipped, err := gzip.NewReader(cancellable{ctx, in})
	if err != nil {
		return broken(ctx, err)
	}
	stream := &io.LimitedReader{R: unzipped, N: slack + ratio*f.size}
	tooLarge := func() error { return invalid("it expands to more than %d times its size", ratio) }
	for members := tar.NewReader(stream); ; {
		h, err := members.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, stream) // gzip's checksum comes last
			if stream.N > 0 {
				return broken(ctx, err)
			}
		}
		switch {
		case stream.N == 0:
			return tooLarge()
		case err != nil && !errors.Is(err, tar.ErrInsecurePath): // checkMember names those
			return broken(ctx, err)
		case h.Size > stream.N:
			return tooLarge()
		}
		if err := checkMember(h); err != nil {
			return err
		}
		if err := visit(path.Clean(h.Name), h, content{ctx, members}); err != nil {
			return err
		}
	}
}

// content tells the errors of reading a member from those of writing it somewhere.
type content struct {
	ctx context.Context
	io.Reader
}

// Read reports a short or corrupt stream as a damaged backup.
func (c content) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		return n, io.EOF
	}
	return n, broken(c.ctx, err)
}

func broken(ctx context.Context, err error) error {
	_, fromDisk := errors.AsType[*fs.PathError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case fromDisk:
		return unreadable(err)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return invalid("it is cut short")
	}
	return invalid("%s", hold.FirstLine(err))
}

func checkMember(h *tar.Header) error {
	name := h.Name
	sparse := h.Typeflag == tar.TypeGNUSparse
	for key := range h.PAXRecords {
		sparse = sparse || strings.HasPrefix(key, "GNU.sparse.")
	}
	switch {
	case name == "" || tooLong(name) || name[0] == '/' || strings.ContainsAny(name, "\\\x00") || slices.Contains(strings.Split(name, "/"), ".."):
		return invalid("the name of its member %q is absolute, too long, or has .. or a backslash", clip(name))
	case sparse:
		return invalid("its member %q is a sparse file", clip(name))
	case !slices.Contains([]byte{tar.TypeReg, tar.TypeDir, tar.TypeSymlink, tar.TypeLink, tar.TypeFifo}, h.Typeflag):
		return invalid("its member %q is a device or of an unknown type", clip(name))
	}
	return nil
}

func tooLong(name string) bool {
	return len(name) > maxName || strings.Count(name, "/")+strings.Count(name, `\`) > maxDepth
}

// local reports whether a name with slashes stays below a folder on this system.
func local(name string) bool { return filepath.IsLocal(filepath.FromSlash(name)) }

// scan records every member, and compares them with the manifest, which comes last.
func (f *File) scan(ctx context.Context, in io.Reader) error {
	f.members, f.small = map[string]member{}, map[string][]byte{}
	spellings, fold := map[[sha256.Size]byte]bool{}, cases.Fold()
	names, small, buffer := 0, int64(0), make([]byte, 64<<10)
	err := f.each(ctx, in, func(name string, h *tar.Header, content io.Reader) error {
		spelling := sha256.Sum256([]byte(norm.NFD.String(fold.String(norm.NFD.String(name)))))
		if names += len(name); len(spellings) == maxMembers || names > maxNames {
			return invalid("it has more than %d members, or their names exceed %s", maxMembers, system.MiB(maxNames))
		}
		if spellings[spelling] {
			return invalid("it has the member %q twice, perhaps in another case or Unicode form", clip(name))
		}
		spellings[spelling] = true
		name = strings.Clone(name) // it may be part of a much longer PAX header
		m, sum := member{kind: h.Typeflag, size: h.Size}, sha256.New()
		var kept bytes.Buffer
		out, limit := io.Writer(sum), keptUpTo(name)
		if name == manifestName && h.Size > limit {
			return invalid("its manifest exceeds %s", system.MiB(maxManifest))
		}
		if h.Size <= limit && (name == manifestName || small+h.Size <= maxSmall) {
			out = io.MultiWriter(sum, &kept)
		}
		if _, err := io.CopyBuffer(out, content, buffer); err != nil {
			return err
		}
		sum.Sum(m.sha256[:0])
		if f.members[name] = m; kept.Len() > 0 {
			f.small[name], small = kept.Bytes(), small+h.Size
		}
		return nil
	})
	if err != nil {
		return err
	}
	return f.readManifest()
}

// keptUpTo is the size up to which a member stays in memory, or -1.
func keptUpTo(name string) int64 {
	switch selector, _ := path.Match("provider-*.json", path.Base(name)); {
	case name == manifestName:
		return maxManifest
	case registryRank(name) >= 0:
		return maxRegistry
	case selector:
		return system.MaxMarker
	}
	return -1
}

package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"io/fs"
	"regexp"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

const (
	bufferSize = 64 << 10
	// A file may expand to expansionSlack plus expansionRatio times its size. Deflate's maximum ratio is 1,032.
	expansionSlack, expansionRatio = 256 << 20, 400
	// maxLayers allows for a web server that compresses a tar.gz again.
	maxLayers = 2
)

// peekHeader returns enough of the beginning of a stream to recognize its format.
func peekHeader(in *bufio.Reader) []byte {
	head, _ := in.Peek(512) // the next read returns any error
	return head
}

func isGzip(head []byte) bool { return bytes.HasPrefix(head, []byte{0x1f, 0x8b}) }

func isTar(head []byte) bool { return bytes.HasPrefix(head[min(len(head), 257):], []byte("ustar")) }

// otherFormats are the formats into which a backup may have been converted, or that may be mistaken for one. The
// patterns treat each byte as one character.
var otherFormats = []struct {
	begins *regexp.Regexp
	is     string
	remedy string
}{
	{regexp.MustCompile(`^PK\x03\x04`), "a zip archive",
		"unzip it, and give the folder or the tar.gz that comes out"},
	{regexp.MustCompile(`^7z\xbc\xaf`), "a 7z archive",
		"unpack it, and give the folder or the tar.gz that comes out"},
	{regexp.MustCompile(`^\xfd7zXZ`), "compressed with xz",
		"decompress it with xz -dk FILE, and give the result"},
	{regexp.MustCompile(`^BZh[1-9]`), "compressed with bzip2",
		"decompress it with bzip2 -dk FILE, and give the result"},
	{regexp.MustCompile(`^\x28\xb5\x2f\xfd`), "compressed with zstd",
		"decompress it with zstd -d FILE, and give the result"},
	{regexp.MustCompile(`^(-----BEGIN PGP MESSAGE|[\x8c\xc3].[\x04-\x06]|[\x84\xc1].[\x03\x06]|[\x85\xc1]..[\x03\x06])`), "encrypted with OpenPGP",
		"decrypt it with gpg -d FILE, and give the result"},
	{regexp.MustCompile(`^(age-encryption\.org/|-----BEGIN AGE )`), "encrypted with age",
		"decrypt it with age -d FILE, and give the result"},
	{regexp.MustCompile(`^Salted__`), "encrypted with OpenSSL",
		"decrypt it with openssl enc -d, and give the result"},
	{regexp.MustCompile(`^H4sI`), "encoded in base64",
		"decode it with base64 -d, and give the result"},
	{regexp.MustCompile(`^version https://git-lfs`), "a Git LFS pointer",
		"fetch the backup with git lfs pull"},
	{regexp.MustCompile(`(?i)^\s*<(!doctype )?html`), "a web page",
		"download the backup itself"},
	{regexp.MustCompile(`(?s)^\{.*"(archive_path|backup_id|` + manifestSchema + `)"`), "only the manifest of a backup",
		"give the tar.gz, or the folder that it was unpacked into"},
	{regexp.MustCompile(`^SQLite format 3\x00`), "a SQLite database and no backup",
		"decompress it if need be. Then give it to verify as sqlite:FILE, or to restore as a file and without --all"},
}

const giveBackupFile = "give a file that export --to backup:FILE or loopx backup-state has written"

// unknownFormatError returns the refusal of a file that begins with head, and names its format if it is
// recognized.
func unknownFormatError(head []byte) *failure.Refusal {
	text := make([]rune, len(head))
	for i, b := range head {
		text[i] = rune(b)
	}
	for _, form := range otherFormats {
		if form.begins.MatchString(string(text)) {
			return wrongFormatError("the file is "+form.is, form.remedy)
		}
	}
	if len(head) == 0 {
		return failure.Refuse(failure.KindRefused, "backup_invalid", "the file is empty, so it is neither a LoopX backup nor a portable archive").
			WithRemedy("copy the file again from where it was written, or use another backup")
	}
	return failure.Refuse(failure.KindRefused, "backup_invalid", "the file is neither a LoopX backup (tar.gz) nor a portable archive").
		WithRemedy(giveBackupFile)
}

func wrongFormatError(cause, remedy string) *failure.Refusal {
	return failure.Refuse(failure.KindRefused, "backup_form", "%s", cause).WithRemedy(remedy)
}

// isEvidence reports whether a folder, given by a test for its files, is an evidence bundle. A bundle may have a
// manifest.json too.
func isEvidence(has func(name string) bool) bool { return has("index.json") && has("environment.json") }

func evidenceError(remedy string) *failure.Refusal {
	return failure.Refuse(failure.KindRefused, "backup_invalid", "this is an evidence bundle, and not a backup").
		WithRemedy(remedy)
}

// memberVisitor is called for each member of a backup. It need not read the content.
type memberVisitor func(h *tar.Header, content io.Reader) error

func (f *File) unpackedSizeLimit() int64 { return expansionSlack + expansionRatio*f.size }

// eachInTar streams the members of a tar, compressed or not. It refuses a file that expands beyond its limit.
func (f *File) eachInTar(ctx context.Context, in *bufio.Reader, visit memberVisitor) error {
	limit := f.unpackedSizeLimit()
	for layer := 0; layer < maxLayers && isGzip(peekHeader(in)); layer++ {
		in = bufio.NewReaderSize(&gzipReader{in: in, left: limit}, bufferSize)
	}
	if head, err := in.Peek(512); !isTar(head) {
		if err != nil && !errors.Is(err, io.EOF) {
			return wrapReadError(ctx, err)
		} else if bytes.HasPrefix(head, []byte("{")) {
			return wrongFormatError("the file is compressed JSON",
				"if it is a portable archive, decompress it with gzip -dk FILE, and give the result")
		}
		return unknownFormatError(head)
	}
	for members := tar.NewReader(in); ; {
		h, err := members.Next()
		switch {
		case errors.Is(err, io.EOF):
			_, err = io.Copy(io.Discard, in) // gzip's checksum comes last
			return wrapReadError(ctx, err)
		case err != nil && !errors.Is(err, tar.ErrInsecurePath): // the scan handles unsafe paths itself
			return wrapReadError(ctx, err)
		case h.Size > limit && !isSparse(h):
			return wrapReadError(ctx, errExpands)
		}
		if err := visit(h, memberReader{ctx, members}); err != nil {
			return err
		}
	}
}

var errExpands = errors.New("it expands to more than 400 times its size")

// gzipReader reads concatenated gzip streams. Like gzip -d, it ignores any data after the last one, since bsdtar
// pads its output with zeros.
type gzipReader struct {
	in     *bufio.Reader
	stream *gzip.Reader
	open   bool
	left   int64
	err    error
}

// Read keeps its first error, since a bufio.Reader reports each one only once.
func (g *gzipReader) Read(p []byte) (n int, _ error) {
	for n == 0 && len(p) > 0 && g.err == nil {
		if !g.open {
			g.err = g.nextStream()
			continue
		}
		if n, g.err = g.stream.Read(p); errors.Is(g.err, io.EOF) {
			g.open, g.err = false, nil
		}
		if g.left -= int64(n); g.left < 0 {
			g.err = errExpands
		}
	}
	return n, g.err
}

func (g *gzipReader) nextStream() error {
	if head, err := g.in.Peek(2); !isGzip(head) {
		if err == nil {
			_, err = io.Copy(io.Discard, g.in) // an outer gzip layer has its checksum at the end
		}
		return cmp.Or(err, io.EOF)
	}
	if g.stream == nil {
		g.stream = new(gzip.Reader)
	}
	err := g.stream.Reset(g.in)
	g.stream.Multistream(false)
	g.open = err == nil
	return err
}

// memberReader marks the errors of reading a member, to distinguish them from errors of writing it elsewhere.
type memberReader struct {
	ctx context.Context
	io.Reader
}

// Read reports a short or corrupt stream as a damaged backup.
func (c memberReader) Read(p []byte) (int, error) {
	n, err := cancellableReader(c).Read(p)
	if errors.Is(err, io.EOF) {
		return n, io.EOF
	}
	return n, wrapReadError(c.ctx, err)
}

func wrapReadError(ctx context.Context, err error) error {
	_, fromDisk := errors.AsType[*fs.PathError](err)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case fromDisk:
		return unreadableError(err)
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return invalidBackupError("it is cut short")
	}
	return invalidBackupError("%s", failure.FirstLine(err))
}

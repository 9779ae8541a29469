package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"sync/atomic"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// TamperedError reports that a document in the migration folder is damaged or was edited.
type TamperedError struct {
	File   string // base name
	Detail string
}

// Error names the file.
func (e *TamperedError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the corresponding error of package versioned, which all stored documents use.
func (e *TamperedError) Unwrap() error { return (*versioned.TamperedError)(e) }

// NewerError reports an intact document whose format is too new for this release.
type NewerError struct {
	File   string // base name
	Schema string // its schema_version
}

// Error names the file and its format.
func (e *NewerError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the corresponding error of package versioned, which all stored documents use.
func (e *NewerError) Unwrap() error { return (*versioned.NewerError)(e) }

// exportError converts an error of the internal package versioned to this package's exported type.
func exportError(err error) error {
	if tampered, is := errors.AsType[*versioned.TamperedError](err); is {
		return (*TamperedError)(tampered)
	}
	if newer, is := errors.AsType[*versioned.NewerError](err); is {
		return (*NewerError)(newer)
	}
	return err
}

// format is the format of a document in the migration folder. All of them have a checksum.
type format struct{ versioned.Format }

func sealedFormat(schema string, older ...string) format {
	return format{versioned.Format{Schema: schema, Older: older, Encoding: versioned.Sealed}}
}

func (f format) read(path string, document any) error  { return exportError(f.Read(path, document)) }
func (f format) write(path string, document any) error { return exportError(f.Write(path, document)) }

// CheckFormat returns a *NewerError if text is a JSON object whose schema_version is a
// later version of the format known. Any other fault is left to the caller's decoder.
func CheckFormat(file string, text []byte, known string) error {
	return exportError(versioned.CheckVersion(file, text, known))
}

// Encode returns the canonical JSON of a value.
func Encode(v any) ([]byte, error) { return versioned.CanonicalJSON(v) }

// DigestOf returns the SHA-256 of the canonical JSON of a value.
func DigestOf(v any) (authority.Digest, error) {
	text, err := Encode(v)
	if err != nil {
		return authority.Digest{}, err
	}
	return authority.DigestOf(text), nil
}

// lastManifest caches the last manifest that passed all checks. A command reads the same file many times,
// also during the downtime.
var lastManifest atomic.Pointer[checkedManifest]

type checkedManifest struct {
	text, body []byte
}

// readManifest reads a manifest into m, and returns the digest of its body.
func readManifest(path string, m *Manifest) (authority.Digest, error) {
	text, err := system.ReadFile(path)
	if err != nil {
		return authority.Digest{}, err
	}
	if last := lastManifest.Load(); last != nil && bytes.Equal(last.text, text) {
		return authority.DigestOf(last.body), json.Unmarshal(last.body, m)
	}
	if err := manifestFormat.Decode(filepath.Base(path), text, m); err != nil {
		return authority.Digest{}, exportError(err)
	}
	body, err := Encode(m)
	if err != nil {
		return authority.Digest{}, err
	}
	lastManifest.Store(&checkedManifest{text, body})
	return authority.DigestOf(body), nil
}

package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"sync/atomic"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/versioned"
)

// TamperedError refuses a document of ours that is not as it was written.
type TamperedError struct {
	File   string // base name
	Detail string
}

// Error names the file.
func (e *TamperedError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the error that all stored records share.
func (e *TamperedError) Unwrap() error { return (*versioned.TamperedError)(e) }

// NewerError refuses an intact document whose format is newer than this release reads.
type NewerError struct {
	File   string // base name
	Schema string // its schema_version
}

// Error names the file and its format.
func (e *NewerError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the error that all stored records share.
func (e *NewerError) Unwrap() error { return (*versioned.NewerError)(e) }

// exportError gives an error the type that this package's callers can name.
func exportError(err error) error {
	if tampered, is := errors.AsType[*versioned.TamperedError](err); is {
		return (*TamperedError)(tampered)
	}
	if newer, is := errors.AsType[*versioned.NewerError](err); is {
		return (*NewerError)(newer)
	}
	return err
}

// format is that of a document in a Goal's folder. All of them are sealed.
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

// Encode returns the canonical form of a plain value.
func Encode(v any) ([]byte, error) { return versioned.CanonicalJSON(v) }

// DigestOf is the SHA-256 of the canonical form of a plain value.
func DigestOf(v any) (authority.Digest, error) {
	text, err := Encode(v)
	if err != nil {
		return authority.Digest{}, err
	}
	return authority.DigestOf(text), nil
}

// lastManifest has passed all checks. A command reads the same text many times, also in the write stall.
var lastManifest atomic.Pointer[checkedManifest]

type checkedManifest struct {
	text, body []byte
}

// readManifest returns the digest of the manifest's body.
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

// Package versioned reads and writes the versioned JSON files that loopx-migrate and loopx-fleet store.
//
// A record names its format and version in schema_version, as NAME_vNUMBER. A record of a
// later version is refused as newer, not as damaged, and is never replaced.
package versioned

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// Encoding is how a record is written as JSON.
type Encoding int

// The encodings. Each ends with a newline.
const (
	Indented  Encoding = iota // for files that people read
	Canonical                 // one line in canonical form
	Sealed                    // canonical, in an envelope with the SHA-256 of the body
)

// Format describes one kind of record.
type Format struct {
	// Schema is the newest version that this release reads.
	Schema string
	// Older lists the earlier versions that decode into the same type. The empty string stands
	// for a record that an earlier release wrote without a version.
	Older    []string
	Encoding Encoding
	// Numbered is for the fleet's state files, which give only the number of Schema, as "version".
	Numbered bool
}

// NewerError refuses an intact record whose format is newer than this release reads.
type NewerError struct {
	File   string // base name
	Schema string // its schema_version
}

// Error names the file and its format.
func (e *NewerError) Error() string {
	return fmt.Sprintf("%s was written by a newer release of loopx-migrate (format %s); use that release", e.File, e.Schema)
}

// TamperedError refuses a record that is not as it was written.
type TamperedError struct {
	File   string // base name
	Detail string
}

// Error names the file.
func (e *TamperedError) Error() string {
	return fmt.Sprintf("%s is not as it was written: %s", e.File, e.Detail)
}

// Read decodes the file at path into record. It fails with fs.ErrNotExist, a *NewerError,
// a *TamperedError or the error of reading.
func (f Format) Read(path string, record any) error {
	text, err := system.ReadFile(path)
	if err != nil {
		return err
	}
	return f.Decode(filepath.Base(path), text, record)
}

// Decode is Read for the text of a file. It fails with a *NewerError or a *TamperedError.
func (f Format) Decode(file string, text []byte, record any) error {
	body, err := f.extractBody(file, text)
	if err != nil {
		return err
	}
	// The version is checked first, because the keys of a later one would be taken for damage.
	schema, err := f.schemaOf(file, body)
	if err != nil {
		return err
	}
	if schema != f.Schema && !slices.Contains(f.Older, schema) {
		return &TamperedError{File: file, Detail: fmt.Sprintf("its schema %q is unknown", schema)}
	}
	if f.Encoding == Sealed {
		return decodeSealed(file, text, body, record)
	}
	if err := json.Unmarshal(body, record); err != nil {
		return &TamperedError{File: file, Detail: "its content has another shape"}
	}
	return nil
}

// Write durably replaces the file at path, with mode 0600, and reads it back. It creates the directory. The
// version comes from the record itself, so that a caller can store the oldest version that has all its keys. Where
// several releases may write at once, the caller holds a lock.
func (f Format) Write(path string, record any) error {
	text, err := f.Encode(record)
	if err != nil {
		return err
	}
	if err := f.CheckReplaceable(path); err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	if err := atomicfile.Replace(path, 0o600, text); err != nil {
		return err
	}
	stored, err := system.ReadFile(path)
	if err != nil {
		return err
	}
	if !bytes.Equal(stored, text) {
		return &TamperedError{File: filepath.Base(path), Detail: "it does not read back as it was written"}
	}
	return nil
}

// Remove durably removes the file at path, unless a newer release wrote it.
func (f Format) Remove(path string) error {
	if err := f.CheckReplaceable(path); err != nil {
		return err
	}
	return atomicfile.Remove(path)
}

// CheckReplaceable fails if the file at path is of a later version, or cannot be read to find out.
// A missing or damaged file may be replaced.
func (f Format) CheckReplaceable(path string) error {
	text, err := system.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	body, err := f.extractBody(filepath.Base(path), text)
	if err == nil {
		_, err = f.schemaOf(filepath.Base(path), body)
	}
	if _, newer := errors.AsType[*NewerError](err); newer {
		return err
	}
	return nil
}

// Encode returns the text that Write stores.
func (f Format) Encode(record any) (text []byte, err error) {
	switch f.Encoding {
	case Indented:
		text, err = json.MarshalIndent(record, "", "  ")
	case Canonical:
		text, err = CanonicalJSON(record)
	case Sealed:
		text, err = wrapWithDigest(record)
	}
	return append(text, '\n'), err
}

// CanonicalJSON returns the canonical form of a plain value.
func CanonicalJSON(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	return canonical.Append(nil, text)
}

// CheckVersion returns a *NewerError if text is a JSON object of a later version than known. It is
// for records with a decoder of their own, and for the lines of a log. Other faults are left to the caller.
func CheckVersion(file string, text []byte, known string) error {
	_, err := Format{Schema: known}.schemaOf(file, text)
	if _, newer := errors.AsType[*NewerError](err); newer {
		return err
	}
	return nil
}

func (f Format) extractBody(file string, text []byte) ([]byte, error) {
	if f.Encoding == Sealed {
		return verifyAndUnwrap(file, text)
	}
	return text, nil
}

// schemaOf returns the version that a record states, and refuses a later one.
func (f Format) schemaOf(file string, body []byte) (string, error) {
	var header struct {
		Schema  string          `json:"schema_version"`
		Version json.RawMessage `json:"version"`
	}
	if err := json.Unmarshal(body, &header); err != nil {
		return "", &TamperedError{File: file, Detail: "it is not a JSON record"}
	}
	name := strings.TrimRight(f.Schema, "0123456789")
	if f.Numbered && header.Version != nil {
		header.Schema = name + string(header.Version)
	}
	number, sameName := strings.CutPrefix(header.Schema, name)
	theirs, errTheirs := strconv.Atoi(number)
	ours, errOurs := strconv.Atoi(f.Schema[len(name):])
	if sameName && errTheirs == nil && errOurs == nil && theirs > ours {
		return "", &NewerError{File: file, Schema: header.Schema}
	}
	return header.Schema, nil
}

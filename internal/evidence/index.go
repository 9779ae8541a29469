package evidence

import (
	"bytes"
	"fmt"
	"io/fs"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// BundleSchema is the schema version of a bundle's index.
const BundleSchema = "loopx_migrate_evidence_v1"

// indexName is the one file that is not in the index.
const indexName = "index.json"

// Index lists the files of a bundle. Seal is the SHA-256 of the canonical form of all other fields. If it is kept
// elsewhere, it reveals a bundle that was rebuilt as a whole.
type Index struct {
	SchemaVersion string           `json:"schema_version"`
	GoalID        string           `json:"goal_id"`
	MadeAt        time.Time        `json:"made_at"`
	Entries       []Entry          `json:"entries"`
	Seal          authority.Digest `json:"seal"`
}

// Entry describes one file. Previous is the SHA-256 of the canonical form of the previous entry; for the first
// entry, of the index without entries.
type Entry struct {
	Name     string           `json:"name"` // relative, with slashes
	Size     int64            `json:"size"`
	SHA256   authority.Digest `json:"sha256"`
	Previous authority.Digest `json:"previous"`
}

// BundleError says why a bundle is invalid, and names the file at fault.
type BundleError struct {
	File   string
	Detail string

	isNoBundle bool // the path has neither a valid index nor any other part of a bundle
}

// Is matches fs.ErrNotExist if the path is no bundle at all.
func (e *BundleError) Is(target error) bool { return e.isNoBundle && target == fs.ErrNotExist }

// Error names the file.
func (e *BundleError) Error() string {
	return fmt.Sprintf("evidence %s: %s", e.File, e.Detail)
}

func newIndex(goal string, at time.Time, files []File) (Index, error) {
	index := Index{SchemaVersion: BundleSchema, GoalID: goal, MadeAt: at}
	previous, err := manifest.DigestOf(index)
	if err != nil {
		return index, err
	}
	for _, f := range files {
		entry := Entry{Name: f.Name, Size: int64(len(f.Content)), SHA256: authority.DigestOf(f.Content), Previous: previous}
		index.Entries = append(index.Entries, entry)
		if previous, err = manifest.DigestOf(entry); err != nil {
			return index, err
		}
	}
	index.Seal, err = manifest.DigestOf(index)
	return index, err
}

func (x Index) encode() ([]byte, error) {
	text, err := manifest.Encode(x)
	return append(text, '\n'), err
}

// parseIndex parses an index and verifies its encoding, its chain of entries and its seal.
func parseIndex(text []byte) (Index, error) {
	refuse := func(detail string) (Index, error) { return Index{}, &BundleError{File: indexName, Detail: detail} }
	if err := manifest.CheckFormat(indexName, text, BundleSchema); err != nil {
		return Index{}, err
	}
	var x Index
	if err := canonical.DecodeStrict(text, &x); err != nil {
		return refuse("it is no index")
	}
	if x.SchemaVersion != BundleSchema {
		return refuse("its schema is unknown")
	}
	if again, err := x.encode(); err != nil || !bytes.Equal(again, text) {
		return refuse("its text is not as it was written")
	}
	links := Index{SchemaVersion: x.SchemaVersion, GoalID: x.GoalID, MadeAt: x.MadeAt}
	previous, err := manifest.DigestOf(links)
	if err != nil {
		return Index{}, err
	}
	for _, entry := range x.Entries {
		if entry.Previous != previous {
			return refuse("the entry " + entry.Name + " does not follow from the one before")
		}
		if previous, err = manifest.DigestOf(entry); err != nil {
			return Index{}, err
		}
	}
	unsealed := x
	unsealed.Seal = authority.Digest{}
	if seal, err := manifest.DigestOf(unsealed); err != nil || seal != x.Seal {
		return refuse("its seal is not that of its entries")
	}
	return x, nil
}

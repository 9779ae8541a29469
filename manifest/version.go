package manifest

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

const (
	hostSchema = "loopx_migrate_host_v1"
	seenSchema = "loopx_migrate_seen_v1"
)

// schemaV2 adds intent.oldest_formats. Release b1effc32 wrote that key under version 1, which is still read.
const schemaV2 = "loopx_migration_manifest_v2"

// Schemas lists the versions of the manifest that this release reads, oldest first.
func Schemas() []string { return []string{SchemaVersion, schemaV2} }

// oldestSchema is the first version that has all keys of a manifest, so that earlier releases read what they can.
func (m *Manifest) oldestSchema() string {
	if m.Intent != nil && m.Intent.OldestFormats {
		return schemaV2
	}
	return SchemaVersion
}

// TranslationSchema is the schema_version in the first row of a translation list. Lists of
// earlier releases have the same rows without it.
const TranslationSchema = "loopx_migrate_translation_v1"

// NewerError refuses an intact document whose format is newer than this release reads.
type NewerError struct {
	File   string // base name
	Schema string // its schema_version
}

// Error names the file and its format.
func (e *NewerError) Error() string {
	return fmt.Sprintf("%s was written by a newer release of loopx-migrate (format %s); use that release", e.File, e.Schema)
}

// checkVersion runs before strict decoding, which would take the fields of a later version for damage.
func checkVersion(file string, body []byte, document any) error {
	var header struct {
		Schema string `json:"schema_version"`
	}
	if json.Unmarshal(body, &header) == nil && newer(header.Schema, schemaOf(document)) {
		return &NewerError{File: file, Schema: header.Schema}
	}
	return nil
}

func schemaOf(document any) string {
	switch document.(type) {
	case *Manifest:
		return schemaV2
	case *Outcome:
		return OutcomeSchema
	case *Grants:
		return GrantsSchema
	case *Host:
		return hostSchema
	case *seenDocument:
		return seenSchema
	}
	return ""
}

// newer reports whether found is a later version of the format known. Both are NAME_vNUMBER.
func newer(found, known string) bool {
	name := strings.TrimRight(known, "0123456789")
	number, same := strings.CutPrefix(found, name)
	theirs, errTheirs := strconv.Atoi(number)
	ours, errOurs := strconv.Atoi(known[len(name):])
	return same && errTheirs == nil && errOurs == nil && theirs > ours
}

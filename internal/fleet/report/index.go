package report

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

// Schema is the schema version of a report's index.
const Schema = "loopx_fleet_report_v1"

// Index lists the parts of a report. Seal is the SHA-256 of all other fields. If it is kept elsewhere, it reveals
// a report that was rebuilt as a whole.
type Index struct {
	Schema string    `json:"schema_version"`
	Plan   string    `json:"plan"`
	MadeAt time.Time `json:"made_at"`
	Parts  []Part    `json:"parts"`
	Seal   string    `json:"seal"`
}

// Part is a file with its SHA-256. An evidence bundle is represented by its own index, which lists its files.
type Part struct {
	Name   string `json:"name"` // relative, with slashes
	SHA256 string `json:"sha256"`
}

// AlteredError names a part of a report that has changed since it was written.
type AlteredError struct{ Part, Detail string }

// Error names the part.
func (e *AlteredError) Error() string { return fmt.Sprintf("%s: %s", e.Part, e.Detail) }

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// sealAndEncode sets the seal of an index and returns its JSON.
func (x *Index) sealAndEncode() ([]byte, error) {
	x.Seal = ""
	text, err := json.Marshal(x)
	if err != nil {
		return nil, err
	}
	x.Seal = digest(text)
	text, err = json.MarshalIndent(x, "", " ")
	return append(text, '\n'), err
}

// parseIndex parses an index and verifies its seal.
func parseIndex(text []byte) (Index, error) {
	var x Index
	if err := json.Unmarshal(text, &x); err != nil {
		return x, &AlteredError{indexName, "it is no index"}
	}
	if x.Schema != Schema {
		return x, &AlteredError{indexName, "its schema is unknown"}
	}
	again := x
	if written, err := again.sealAndEncode(); err != nil || !bytes.Equal(written, text) {
		return x, &AlteredError{indexName, "its checksum is not that of its parts"}
	}
	return x, nil
}

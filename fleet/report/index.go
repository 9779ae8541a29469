package report

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

// Schema names the shape of an index.
const Schema = "loopx_fleet_report_v1"

// Index lists the parts of a report. Its seal is the SHA-256 of all the rest; kept elsewhere, it tells this
// report from one that was made anew.
type Index struct {
	Schema string    `json:"schema_version"`
	Plan   string    `json:"plan"`
	MadeAt time.Time `json:"made_at"`
	Parts  []Part    `json:"parts"`
	Seal   string    `json:"seal"`
}

// Part is a file with its SHA-256. The index of a bundle of evidence stands for the whole bundle, whose
// files it lists.
type Part struct {
	Name   string `json:"name"` // relative, with slashes
	SHA256 string `json:"sha256"`
}

// AlteredError names what of a report is not as it was written.
type AlteredError struct{ Part, Detail string }

// Error names the part.
func (e *AlteredError) Error() string { return fmt.Sprintf("%s: %s", e.Part, e.Detail) }

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// sealAndEncode returns the text of an index and sets its seal.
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

// parseIndex proves an index by itself.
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

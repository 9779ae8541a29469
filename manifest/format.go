package manifest

import (
	"encoding/json"
)

// CheckFormat returns a *NewerError if text is a JSON object whose schema_version is a
// later version of the format known. Any other fault is left to the caller's decoder.
func CheckFormat(file string, text []byte, known string) error {
	var header struct {
		Schema string `json:"schema_version"`
	}
	if json.Unmarshal(text, &header) == nil && newer(header.Schema, known) {
		return &NewerError{File: file, Schema: header.Schema}
	}
	return nil
}

package canonical

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// DecodeStrict decodes one JSON document into v, and fails on an unknown member or on trailing text. It is used
// for this tool's own documents and LoopX's selector, where an unknown member could change the meaning of the
// others and so must not be ignored.
func DecodeStrict(text []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("text behind the document")
	}
	return nil
}

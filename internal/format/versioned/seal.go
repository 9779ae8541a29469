package versioned

import (
	"bytes"
	"encoding/json"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

type envelope struct {
	Body   json.RawMessage  `json:"body"`
	SHA256 authority.Digest `json:"sha256"`
}

func wrapWithDigest(record any) ([]byte, error) {
	body, err := CanonicalJSON(record)
	if err != nil {
		return nil, err
	}
	return CanonicalJSON(envelope{Body: body, SHA256: authority.DigestOf(body)})
}

// verifyAndUnwrap verifies the digest in an envelope, and returns its body.
func verifyAndUnwrap(file string, text []byte) ([]byte, error) {
	var e envelope
	if err := canonical.DecodeStrict(text, &e); err != nil {
		return nil, &TamperedError{File: file, Detail: "it is not a sealed document"}
	}
	if authority.DigestOf(e.Body) != e.SHA256 {
		return nil, &TamperedError{File: file, Detail: "its digest differs"}
	}
	return e.Body, nil
}

// decodeSealed requires text to be exactly what Write stores for the decoded record, so that nothing unknown can hide in it.
func decodeSealed(file string, text, body []byte, record any) error {
	if err := canonical.DecodeStrict(body, record); err != nil {
		return &TamperedError{File: file, Detail: "its body has another shape; if a newer release of this program wrote it, use that one"}
	}
	if again, err := wrapWithDigest(record); err != nil || !bytes.Equal(append(again, '\n'), text) {
		return &TamperedError{File: file, Detail: "its JSON is not in the form that this program writes"}
	}
	return nil
}

package board

import (
	"archive/zip"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// maxPageBytes limits the unpacked size of a page, because the host that packed it may be compromised.
const maxPageBytes = 32 << 20

var noEvidence = failure.Refuse(failure.KindRefused, "evidence_unknown", "There is no evidence of this request")

func (b *Board) loadBundle(r *http.Request) (id string, bundle []byte, err error) {
	asked, err := uuid.Parse(r.URL.Query().Get("request"))
	if err != nil {
		return "", nil, noEvidence
	}
	bundle, err = b.ledger.Evidence(r.Context(), asked.String())
	if err == nil && bundle == nil {
		err = noEvidence
	}
	return asked.String(), bundle, err
}

// serveEvidenceZip sends the stored bundle of a request.
func (b *Board) serveEvidenceZip(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	id, bundle, err := b.loadBundle(r)
	if err != nil {
		b.showError(w, &p, err)
		return
	}
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=evidence-%s.zip", id))
	b.writeResponse(w, "application/zip", bundle)
}

// serveEvidencePage sends the page of a bundle, for display in a sandboxed frame.
func (b *Board) serveEvidencePage(w http.ResponseWriter, r *http.Request, p ledger.Person) {
	_, bundle, err := b.loadBundle(r)
	if err != nil {
		b.showError(w, &p, err)
		return
	}
	text, err := extractPage(bundle)
	if err != nil {
		b.showError(w, &p, failure.Refuse(failure.KindRefused, "evidence_unreadable", "The evidence has no page that can be read"))
		return
	}
	w.Header().Set("Content-Security-Policy", "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'self'")
	b.writeResponse(w, "text/html", text)
}

func extractPage(bundle []byte) ([]byte, error) {
	files, err := zip.NewReader(bytes.NewReader(bundle), int64(len(bundle)))
	if err != nil {
		return nil, err
	}
	file, err := files.Open(evidence.FilePage)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	return io.ReadAll(io.LimitReader(file, maxPageBytes))
}

package gateway

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// A transfer between a host and its service may pause for one timeout, and may take transferTimeouts times as long in
// total.
const (
	transferTimeouts = 12
	transferPiece    = 16 << 10 // the least that has to arrive within one timeout
)

var errTimedOut = errors.New("timed out")

// progressReader calls progress before each read, so that it can extend a deadline.
type progressReader struct {
	io.Reader
	progress func() error
}

// Read fails if progress does.
func (r progressReader) Read(p []byte) (int, error) {
	if err := r.progress(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// withIdleTimeout returns a context that ends once progress has not been called for a timeout.
func withIdleTimeout(ctx context.Context, timeout time.Duration) (_ context.Context, progress func() error, stop func()) {
	ctx, cancel := context.WithTimeout(ctx, transferTimeouts*timeout)
	idle := time.AfterFunc(timeout, cancel)
	return ctx, func() error { idle.Reset(timeout); return nil }, func() { idle.Stop(); cancel() }
}

// receive reads a request's body, up to maxRequest+1 bytes so that the caller can detect one that is too large.
func (w timedWriter) receive(body io.Reader) ([]byte, error) {
	end := time.Now().Add(transferTimeouts * w.timeout)
	return io.ReadAll(progressReader{io.LimitReader(body, maxRequest+1), func() error {
		return w.deadlines.SetReadDeadline(time.Now().Add(min(w.timeout, time.Until(end))))
	}})
}

// compressors are reused, because each takes over a megabyte.
var compressors = sync.Pool{New: func() any {
	w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
	return w
}}

// sendCompressed sends what write writes, with gzip if the host accepts it. Hosts of every release do.
func sendCompressed(header http.Header, r *http.Request, out io.Writer, write func(io.Writer) error) error {
	if r.Header.Get("Accept-Encoding") != "gzip" {
		return write(out)
	}
	header.Set("Content-Encoding", "gzip")
	compressor := compressors.Get().(*gzip.Writer)
	defer compressors.Put(compressor)
	compressor.Reset(out)
	if err := write(compressor); err != nil {
		return err
	}
	return compressor.Close()
}

// piecewiseWriter writes an answer in pieces. Each piece gets the whole timeout, and end is the deadline for all of them.
type piecewiseWriter struct {
	timedWriter
	end time.Time
}

func (w timedWriter) newPiecewiseWriter() io.Writer {
	return piecewiseWriter{w, time.Now().Add(transferTimeouts * w.timeout)}
}

// Write fails if a piece fails, or after the overall deadline.
func (w piecewiseWriter) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if time.Now().After(w.end) {
			return written, errTimedOut
		}
		var n int
		n, err = w.timedWriter.Write(p[written:min(len(p), written+transferPiece)])
		written += n
	}
	return written, err
}

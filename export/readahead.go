package export

import "slices"

// parsed is a line as it was read and parsed, and where the reader stood after it.
type parsed struct {
	line    *line
	unread  error // of reading it; io.EOF after the last one
	invalid error // of parsing it
	number  int
	bytes   int64
}

func (r *lineReader) parse() parsed {
	text, err := r.next()
	p := parsed{unread: err, number: r.number, bytes: r.bytes}
	if err == nil {
		p.line, p.invalid = parseLine(slices.Clone(text))
	}
	return p
}

// readAhead parses lines on a second core, which is a third of an audit's work. It holds at most
// two batches. After stop the file is no longer read.
func (r *lineReader) readAhead() (next func() parsed, stop func()) {
	const batchBytes = 256 << 10
	batches, stopped := make(chan []parsed), make(chan struct{})
	go func() {
		defer close(batches)
		for last := false; !last; {
			var batch []parsed
			for start := r.bytes; !last && r.bytes-start < batchBytes; {
				p := r.parse()
				batch, last = append(batch, p), p.unread != nil || p.invalid != nil
			}
			select {
			case batches <- batch:
			case <-stopped:
				return
			}
		}
	}()
	var batch []parsed
	next = func() parsed {
		if len(batch) == 0 {
			batch = <-batches // the caller stops at the first error, which ends the last batch
		}
		p := batch[0]
		batch = batch[1:]
		return p
	}
	return next, func() {
		close(stopped)
		for range batches {
		}
	}
}
